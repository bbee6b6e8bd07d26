"""How an operation carries a transaction on lists."""

from msgspec.structs import replace

from ha.history import Operation
from ha.history.jsonl import decode_operations, encode_line
from ha.history.lists import Append, ReadList

PLAIN = Operation(workload="lists", client=0, type="txn", key="", invoked_s=1.0, completed_s=2.0, outcome="ok")


def test_steps_are_written_as_in_jepsen_and_read_back() -> None:
    operation = replace(PLAIN, transaction=(Append("x", 3), ReadList("x", (1, 3)), ReadList("y")))
    line = encode_line(operation)
    assert b'"transaction":[["append","x",3],["r","x",[1,3]],["r","y",null]]' in line
    assert decode_operations(line).items == [operation]


def test_other_operations_are_written_without_the_field() -> None:
    assert not PLAIN.transaction
    assert b"transaction" not in encode_line(PLAIN)
    assert decode_operations(encode_line(PLAIN)).items == [PLAIN]
