// Shared by the live page and the replay: updates the parts of the page, and selects one of them.
// The script of each page defines `refreshPanel`, which shows the selected part, and `showMoment`, which shows a time.
"use strict";
const $ = (id) => document.getElementById(id);
const duration = (s) => (s < 1 ? Math.round(s * 1000 / 50) * 50 + " ms" : s < 60 ? s.toFixed(1) + " s" : Math.floor(s / 60) + " min " + Math.floor(s % 60) + " s");
let selected = null;

// Update an element in place. Equal nodes are kept, so focus, selection and open details are kept, too.
function morph(old, next) {
  if (old.nodeType !== next.nodeType || old.nodeName !== next.nodeName) return old.replaceWith(next);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  for (const { name } of [...old.attributes]) if (!next.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const before = [...old.childNodes], after = [...next.childNodes];
  after.forEach((node, i) => (i < before.length ? morph(before[i], node) : old.append(node)));
  before.slice(after.length).forEach((node) => node.remove());
}

function show(id, html) {
  const next = $(id).cloneNode(false);
  next.innerHTML = html;
  morph($(id), next);
}

function showDurations(now) {
  document.querySelectorAll("[data-since]").forEach((e) => { e.textContent = duration(Math.max(0, now - e.dataset.since)); });
}

function markSelected() {
  document.querySelectorAll("#cluster [role=button]").forEach((part) => {
    const { node, component } = part.dataset;
    part.classList.toggle("selected", !!selected && node === selected.node && component === selected.component);
  });
}

function select(part) {
  if (!part && $("panel").contains(document.activeElement)) document.querySelectorAll("#cluster .selected").forEach((e) => e.focus());
  selected = part && { node: part.dataset.node, component: part.dataset.component };
  if (!selected) $("panel").hidden = true;
  markSelected();
  return refreshPanel();
}

document.addEventListener("click", (event) => {
  const target = event.target.closest("[role=button], [data-close], [data-moment]");
  if (!target) return;
  const { close, node, moment } = target.dataset;
  if (moment) showMoment(Number(moment));
  else if (node) select(target);
  else if (close === "panel") select(null);
  else $(close).hidden = true;
});
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") select(null);
  if ((event.key === "Enter" || event.key === " ") && event.target.dataset.node) {
    event.preventDefault();
    select(event.target).then(() => ($("panel").querySelector("[data-fault], [data-undo]") || $("panel").querySelector("button")).focus());
  }
});
