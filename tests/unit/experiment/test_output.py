from __future__ import annotations

from ha.experiment.output import HALF_BYTES, Output


def test_control_characters_and_other_bytes_become_text() -> None:
    output = Output()
    for part in (b"\x1b[2Jred\r\n\tcaf\xc3", b"\xa9 \xff\x00\n"):
        output.write(part)
    assert output.text == "\\x1b[2Jred\n\tcafé \\xff\\x00\n"


def test_only_the_middle_of_a_long_output_is_left_out() -> None:
    output = Output()
    for part in (b"a" * (HALF_BYTES - 1), b"abb", b"b" * 998 + b"c" * HALF_BYTES):
        output.write(part)
    assert output.text.split("\n") == ["a" * HALF_BYTES, "[1,000 bytes are left out]", "c" * HALF_BYTES]
