import pytest

from ha.model.controlplane.apiserver.negotiation import go_json_error


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (b"{nope", "invalid character 'n' looking for beginning of object key string"),
        (b"i\xb7", "invalid character 'i' looking for beginning of value"),
        (b"", "unexpected end of JSON input"),
        (b'{"a": ', "unexpected end of JSON input"),
        (b'{"a": "b', "unexpected end of JSON input"),
        (b'{"a" 1}', "invalid character '1' after object key"),
        (b'{"a": 1 "b": 2}', "invalid character '\"' after object key:value pair"),
        (b"[1 2]", "invalid character '2' after array element"),
        (b'{"a": [1, {"b": 2} 3]}', "invalid character '3' after array element"),
        (b"{} x", "invalid character 'x' after top-level value"),
    ],
)
def test_invalid_json_is_described_in_the_words_of_go(text: bytes, error: str) -> None:
    assert go_json_error(text) == error
