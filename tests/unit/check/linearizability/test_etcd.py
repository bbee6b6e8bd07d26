"""Reports of etcd's robustness tests, recorded from a sequential store that is written here."""

from __future__ import annotations

import json
from pathlib import Path
from random import Random

import pytest

from ha.cli.main import main
from ha.control.errors import BAD_INPUT, FAILED, INCONCLUSIVE, OK


class Store:
    def __init__(self) -> None:
        self.states: list[dict] = [{}, {}]
        """By revision: value, revision and lease of each key."""

    def range(self, request: dict, keys: dict) -> dict:
        found = [key for key in sorted(keys) if request["Start"] <= key < (request["End"] or request["Start"] + "\0")]
        kvs = [{"Key": key, "Value": {"Value": keys[key][0]}, "ModRevision": keys[key][1]} for key in found]
        return {"KVs": kvs[: request["Limit"] or None], "Count": len(found)}

    def execute(self, request: dict) -> dict:
        keys, output = dict(self.states[-1]), {}
        if request["Type"] == "range":
            output["Range"] = self.range(request["Range"], self.states[request["Range"]["Revision"] or -1])
        elif request["Type"] == "leaseRevoke":
            keys = {key: held for key, held in keys.items() if held[2] != request["LeaseRevoke"]["LeaseID"]}
            output["LeaseRevoke"] = {}
        else:
            txn, results = request["Txn"], []
            failure = any(keys.get(c["Key"], (0, 0))[1] != c["ExpectedRevision"] for c in txn["Conditions"] or ())
            for action in [] if failure else txn["OperationsOnSuccess"]:
                if put := action.get("Put"):
                    keys[put["Key"]] = put["Value"]["Value"], len(self.states), put["LeaseID"]
                results.append({"Deleted": int(not put and bool(keys.pop(action["Delete"]["Key"], None)))})
            output["Txn"] = {"Failure": failure, "Results": results}
        if keys != self.states[-1]:
            self.states.append(keys)
        return {**output, "Revision": len(self.states) - 1, "Error": "", "PartialResponse": False, "member-id": "1a"}


def get(key: str, end: str = "", limit: int = 0, revision: int = 0) -> dict:
    return {"Type": "range", "Txn": None, "Range": {"Start": key, "End": end, "Limit": limit, "Revision": revision}}


def put(*keys: str, value: str, lease: int = 0, conditions: list | None = None) -> dict:
    puts = [{"Type": "put-operation", "Put": {"Key": k, "Value": {"Value": value}, "LeaseID": lease}} for k in keys]
    return {"Type": "txn", "Txn": {"Conditions": conditions, "OperationsOnSuccess": puts}}


def delete(key: str) -> dict:
    actions = [{"Type": "delete-operation", "Delete": {"Key": key}}]
    return {"Type": "txn", "Txn": {"Conditions": None, "OperationsOnSuccess": actions}}


def record(*requests: dict) -> list[dict]:
    store = Store()
    return [
        {"ClientId": at % 2, "Input": one, "Call": 10 * at, "Output": store.execute(one), "Return": 10 * at + 5}
        for at, one in enumerate(requests)
    ]


def random_records(seed: int, count: int = 150, store: Store | None = None) -> list[dict]:
    random, store, records, lease = Random(seed), store or Store(), [], 1
    for at in range(count):
        key, value = random.choice("abc"), str(at)
        expected = [{"Key": key, "ExpectedRevision": random.choice(store.states[-2:]).get(key, (0, 0))[1]}]
        request = random.choice([
            get(key), get("a", "z", limit=2), get("a", "z", revision=random.randrange(1, len(store.states))),
            put(key, value=value, lease=lease), put("a", "b", value=value), put(key, value=value, conditions=expected),
            delete(key), {"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": lease}},
        ])  # fmt: skip
        lease += request["Type"] == "leaseRevoke"
        lost = random.random() < 0.1
        output = {} if lost and random.random() < 0.5 else store.execute(request)
        times = {"Call": 100 + 10 * at - random.randrange(35), "Return": 101 + 10 * at + random.randrange(35)}
        records.append({"ClientId": at % 8, "Input": request, "Output": {"Error": "x"} if lost else output, **times})
    return records


def save(records: list[dict], indent: int | None = None) -> list[str]:
    files = {Path(f"report/client-{one['ClientId']}/operations.json"): one["ClientId"] for one in records}
    for file, client in files.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("".join(json.dumps(one, indent=indent) + "\n" for one in records if one["ClientId"] == client))
    return list(map(str, files))


def check_one_file(records: list[dict]) -> int:
    Path("operations.json").write_text("".join(json.dumps(one) + "\n" for one in records))
    return main(["check", "operations.json"])


@pytest.fixture(autouse=True)
def _elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("seed", range(5))
def test_correct_report_passes_and_a_changed_value_fails(seed):
    records = random_records(seed)
    save(records, indent=seed % 2 or None)
    assert main(["check", "report"]) == OK
    written = {one["Output"]["Revision"] for one in records if one["Output"].get("Txn", {}).get("Results")}
    seen = [kv for one in records for kv in one["Output"].get("Range", {}).get("KVs", ())]
    changed = Random(seed).choice([kv for kv in seen if kv["ModRevision"] in written and kv["Key"] == "c"])
    changed["Value"]["Value"] = "never written"
    save(records)
    assert main(["check", "report"]) == FAILED


@pytest.mark.parametrize("seed", range(5))
def test_missing_client_is_never_a_violation(seed):
    records = [one for one in random_records(seed) if one["ClientId"] > seed]
    save(records)
    assert main(["check", "report"]) == check_one_file(records) == INCONCLUSIVE


def test_files_of_clients_are_one_history(capsys):
    files = save(record(put("a", value="1"), get("a")))
    for arguments in (files, files[1:]):
        assert main(["check", "--json", *arguments]) == OK
        (found,) = json.loads(capsys.readouterr().out)["histories"]
        assert (found["format"], found["operations"]) == ("etcd", 2)


def test_writes_of_other_clients_to_other_keys_are_harmless():
    records = record(put("b", value="0"), put("a", value="1"), put("b", value="2"), get("a"))
    assert check_one_file(records[1::2]) == OK


def test_stale_read_is_found_without_the_other_clients(capsys):
    records = record(put("b", value="0"), put("a", value="1"), get("a"), put("a", value="2"), get("a"))
    records[-1]["Output"]["Range"] = records[2]["Output"]["Range"]
    assert check_one_file(records[1:]) == FAILED
    assert "Stale read" in capsys.readouterr().out


def test_transaction_must_take_the_right_branch():
    records = record(put("a", value="1"), put("a", value="2", conditions=[{"Key": "a", "ExpectedRevision": 2}]))
    assert check_one_file(records) == OK
    records[1]["Input"]["Txn"]["Conditions"][0]["ExpectedRevision"] = 0
    assert check_one_file(records) == FAILED


def test_long_value_equals_its_hash():
    records = record(put("a", value="The quick brown fox jumps over the lazy dog"), get("a"))
    records[1]["Output"]["Range"]["KVs"][0]["Value"] = {"Value": "", "Hash": 0x048FFF90}
    assert check_one_file(records) == OK


@pytest.mark.parametrize("change", [{"Type": "watch"}, {"Range": {"Start": "a", "Serializable": True}}])
def test_request_outside_the_model_is_bad_input(change, capsys):
    records = record(get("a"))
    records[0]["Input"] |= change
    assert check_one_file(records) == BAD_INPUT
    assert "operations.json:1: " in capsys.readouterr().err


def test_new_label_of_a_response_is_named_and_new_data_is_refused(capsys):
    records = record(put("a", value="1"))
    records[0]["Output"]["raft-term"] = 7
    assert check_one_file(records) == OK
    assert "Ignored fields: raft-term." in capsys.readouterr().out
    records[0]["Output"]["Stream"] = {"KVs": [1]}
    assert check_one_file(records) == BAD_INPUT


def test_revocation_can_be_part_of_a_counterexample(capsys):
    records = record(put("a", value="1"), put("b", value="2"), {"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": 7}})
    records[-1]["Output"]["Revision"] = 2
    assert check_one_file(records) == FAILED
    assert "revoke lease 7" in capsys.readouterr().out


def test_skipped_revision_is_a_violation_if_the_report_is_complete():
    records = record(put("a", value="1"), put("a", value="2"))
    save(records)
    assert main(["check", "report", "--complete"]) == OK
    records[1]["Output"]["Revision"] += 1
    save(records)
    assert main(["check", "report"]) == INCONCLUSIVE
    assert main(["check", "report", "--complete"]) == FAILED


# Watches


def watch(store: Store, key: str = "", start: int = 2) -> dict:
    """One response for each revision: its events, or a progress notification. An empty key is a prefix."""
    responses = []
    for revision in range(start, len(store.states)):
        before, after = store.states[revision - 1 : revision + 1]
        events = [
            {
                "Type": "put-operation" if one in after else "delete-operation",
                "Key": one,
                "Value": {"Value": after.get(one, [""])[0], "Hash": 0},
                "Revision": revision,
                "IsCreate": one not in before,
                "PrevValue": before.get(one) and {"Value": {"Value": before[one][0]}, "ModRevision": before[one][1]},
            }
            for one in sorted(before | after)
            if one.startswith(key) and before.get(one) != after.get(one)
        ]
        responses.append({"Events": events, "IsProgressNotify": not events, "Revision": revision, "member-id": "1a"})
    return {
        "Request": {"Key": key, "Revision": start, "WithPrefix": not key, "WithPrevKV": True},
        "Responses": responses,
    }


def check_watches(records: list[dict], *watches: dict, options: tuple[str, ...] = ()) -> int:
    save(records)
    Path("report/client-99").mkdir(exist_ok=True)
    Path("report/client-99/watch.json").write_text("".join(json.dumps(one) + "\n" for one in watches))
    return main(["check", "report", *options])


@pytest.mark.parametrize("seed", range(5))
def test_correct_watches_pass_and_a_dropped_event_fails(seed):
    records = random_records(seed, store=(store := Store()))
    whole, current, compacted = watch(store), watch(store, "b", start=9), watch(store, "c", start=20)
    del current["Request"]["Revision"]
    compacted["Responses"][5:] = [{"Revision": 60, "Error": "required revision has been compacted"}]
    assert check_watches(records, whole, current, compacted, options=("--complete",)) == OK
    del whole["Responses"][Random(seed).randrange(len(whole["Responses"]) - 1)]
    assert check_watches(records, whole) == FAILED


@pytest.mark.parametrize("seed", range(5))
def test_missing_client_never_accuses_a_watch(seed):
    records = random_records(seed, store=(store := Store()))
    assert check_watches([one for one in records if one["ClientId"] != seed], watch(store)) == INCONCLUSIVE


def progress(revision: int) -> dict:
    return {"IsProgressNotify": True, "Revision": revision}


DEFECTS = {
    "none": lambda _, __: None,
    "filter": lambda request, _: request.update(Key="a"),
    "too early": lambda request, _: request.update(Revision=3),
    "resumable": lambda _, sent: sent.pop(0),
    "reliable": lambda _, sent: sent.pop(2),
    "half a revision": lambda _, sent: sent[1]["Events"].pop(),
    "ordered": lambda _, sent: sent.reverse(),
    "unique": lambda _, sent: sent[0]["Events"].extend(sent[0]["Events"]),
    "atomic": lambda _, sent: sent.insert(2, {"Events": [sent[1]["Events"].pop()]}),
    "early progress": lambda _, sent: sent.insert(1, progress(3)),
    "late progress": lambda _, sent: sent.append(progress(3)),
    "value": lambda _, sent: sent[3]["Events"][0].update(Value={"Value": "never written"}),
    "key": lambda _, sent: sent[2]["Events"][0].update(Key="c"),
    "no creation": lambda _, sent: sent[0]["Events"][0].update(IsCreate=False),
    "second creation": lambda _, sent: sent[1]["Events"][0].update(IsCreate=True),
    "previous value": lambda _, sent: sent[2]["Events"][0]["PrevValue"].update(Value={"Value": "1"}),
    "previous revision": lambda _, sent: sent[2]["Events"][0]["PrevValue"].update(ModRevision=2),
    "previous life": lambda _, sent: sent[3]["Events"][0].update(PrevValue=sent[2]["Events"][0]["PrevValue"]),
}


@pytest.mark.parametrize("is_acknowledged", [True, False])
@pytest.mark.parametrize("defect", DEFECTS)
def test_watch_with_one_defect_fails(defect, is_acknowledged, capsys):
    store = Store()
    records = record(put("a", value="1"), put("a", "b", value="2"), delete("a"), put("a", value="3"))
    for one in records:
        output = store.execute(one["Input"])
        one["Output"] = output if is_acknowledged else {"Error": "timeout"}
    watched = watch(store)
    DEFECTS[defect](watched["Request"], watched["Responses"])
    options = ("--json",) if is_acknowledged else ("--json", "--complete")
    assert check_watches(records, watched, options=options) == (OK if defect == "none" else FAILED)
    shown = json.loads(capsys.readouterr().out)["histories"][0]["counterexample"]
    assert [one["client"] for one in shown if one["guilty"]] == ([] if defect == "none" else ["client 99"])


def test_any_file_of_a_report_includes_its_watches(capsys):
    silent = {"Request": {"Key": "a", "Revision": 1}, "Responses": [progress(2)]}
    assert check_watches(record(put("a", value="1")), silent) == FAILED
    assert (
        main(["check", "report/client-0/operations.json"]) == main(["check", "report/client-99/watch.json"]) == FAILED
    )
    assert check_watches([], silent, {"Request": {"Key": "a", "NoPut": True}}) == BAD_INPUT
    assert "watch.json:2: " in capsys.readouterr().err


def test_empty_file_of_watches_is_named(capsys):
    assert check_watches(record(put("a", value="1"))) == OK
    assert "client-99/watch.json is empty" in capsys.readouterr().out


def test_order_of_the_fields_does_not_matter():
    assert check_one_file([dict(reversed(one.items())) for one in record(put("a", value="1"), get("a"))]) == OK
