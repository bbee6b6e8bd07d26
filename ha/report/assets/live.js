// Shows the parts that the server sends, moves the timeline, and sends faults and steps.
function takeToken() {
  const given = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!given) return;
  sessionStorage.setItem("token", given);
  history.replaceState(null, "", location.pathname);
}

let serverTime = 0, receivedAt = 0, source = null, messageTimer = 0, marked = null;
let scrolledTo = null; // the end of the visible minute, if it is not now
let queuedFault = null; // the next fault of the tour, sent once the cluster is healthy
const isLost = () => document.body.classList.contains("lost");
const isHealthy = () => $("status").firstElementChild.dataset.state === "healthy";
const now = () => serverTime + (isLost() ? 0 : (performance.now() - receivedAt) / 1000);

function connect() {
  source?.close();
  source = new EventSource("events");
  source.onmessage = (event) => {
    const { now_s, parts } = JSON.parse(event.data);
    serverTime = now_s;
    receivedAt = performance.now();
    document.body.classList.remove("lost");
    for (const [id, html] of Object.entries(parts)) show(id, html);
    if (parts.status || parts.cluster || parts.events || parts.steps) update();
    tick();
  };
  source.onerror = () => {
    document.body.classList.add("lost");
    const text = document.createElement("h1");
    text.textContent = document.body.dataset.lost;
    show("status", text.outerHTML);
    update();
  };
}

// Update what depends on the state of the cluster.
function update() {
  const hit = document.querySelector("#cluster .hit"), hadFault = document.querySelector("#clients .band, .step-record");
  document.querySelectorAll("[data-undo='{}']").forEach((b) => { b.disabled = isLost() || !hit; });
  document.querySelectorAll("[data-save]").forEach((b) => { b.disabled = isLost() || !hadFault; });
  document.querySelector(".pill").textContent = isLost() ? "○ offline" : "● live";
  if (queuedFault && isHealthy()) {
    post("faults", queuedFault);
    queuedFault = null;
  }
  markSelected();
  refreshPanel();
}

// Each step of the tour begins with a healthy cluster.
async function takeStep(fault) {
  if (isHealthy()) return post("faults", fault);
  if (!await post("undo", "{}")) return;
  showMessage("Restoring the cluster first. This step begins when everything works.");
  queuedFault = fault;
  update();
}

function tick() {
  if (!serverTime) return;
  const end = scrolledTo === null ? now() : Math.max(scrolledTo, now() + Number($("back").min));
  if (scrolledTo !== null) $("back").value = end - now();
  const at = marked === null ? -1 : (marked - end + 60) / 60;
  document.body.classList.toggle("marked", at >= 0 && at <= 1);
  document.body.style.setProperty("--at", at);
  showDurations(now());
  document.querySelectorAll(".timeline").forEach((t) => {
    const { start, end: last } = t.dataset;
    t.style.setProperty("--shift", (end - 60 - start) / (last - start));
  });
}

// Scroll the timeline to a time, and mark it.
function showMoment(moment) {
  marked = moment;
  $("back").value = moment + 30 - now();
  scrollTimeline();
  $("clients").scrollIntoView({ block: "nearest" });
}

function scrollTimeline() {
  scrolledTo = $("back").value < 0 ? now() + Number($("back").value) : null;
  tick();
}

// Returns whether the server accepted the request.
async function post(path, body) {
  const headers = { authorization: "Bearer " + (sessionStorage.getItem("token") || "") };
  try {
    const response = await fetch(path, { method: "POST", headers, body });
    showMessage(response.ok ? "" : await response.text());
    return response.ok;
  } catch (error) {
    showMessage("The cluster does not respond: " + error.message);
    return false;
  }
}

function showMessage(text) {
  $("message").textContent = text;
  clearTimeout(messageTimer);
  messageTimer = setTimeout(() => { $("message").textContent = ""; }, 8000);
}

async function refreshPanel() {
  if (!selected || document.hidden || isLost()) return;
  const of = selected;
  const query = Object.entries(of).filter(([, v]) => v !== undefined);
  if ($("panel").querySelector(".metrics[open]")) query.push(["metrics", ""]);
  const response = await fetch("panel?" + new URLSearchParams(query)).catch(() => null);
  const html = response?.ok && await response.text();
  if (!html || of !== selected) return;
  const log = $("panel").querySelector(".log");
  const atEnd = !log || log.scrollTop + log.clientHeight >= log.scrollHeight - 8;
  show("panel", html);
  $("panel").hidden = false;
  const shown = $("panel").querySelector(".log");
  if (shown && atEnd) shown.scrollTop = shown.scrollHeight;
}

function turn(by) {
  const steps = [...document.querySelectorAll(".step")];
  const at = steps.findIndex((step) => !step.hidden);
  const next = Math.min(steps.length - 1, Math.max(0, at + by));
  steps.forEach((step, i) => { step.hidden = i !== next; });
  document.querySelector("[data-turn='-1']").disabled = next === 0;
  document.querySelector("[data-turn='1']").disabled = next === steps.length - 1;
}

document.addEventListener("click", (event) => {
  const target = event.target.closest("button");
  if (!target) return;
  const { fault, undo, step, repair, confirm: question, save, turn: by } = target.dataset;
  if (by) return turn(Number(by));
  if (event.detail > 1) return; // a double click would kill the next leader too
  if (fault || undo) queuedFault = null;
  if (fault && step) takeStep(fault);
  else if (fault) post("faults", fault);
  else if (undo) post("undo", undo);
  else if (repair && (!question || confirm(question))) post("steps", repair);
  else if (save) Object.assign(document.createElement("a"), { href: save, download: "" }).click();
  else if (target.id === "open-tour") $("tour").hidden = false;
});
addEventListener("hashchange", takeToken);
// A hidden page receives no events.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) source.close();
  else connect();
});
document.addEventListener("toggle", refreshPanel, true);
$("back").addEventListener("input", scrollTimeline);
setInterval(() => { if (document.querySelector("[data-since]")) tick(); }, 100);
setInterval(tick, 300); // enough to move the timeline, and half the cost
setInterval(refreshPanel, 1000);
if ($("tour")) {
  turn(0);
  $("tour").hidden = matchMedia("(max-width: 980px)").matches; // there it would cover the cluster
}
takeToken();
connect();
