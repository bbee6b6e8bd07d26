import pytest

from ha.model.controlplane.apiserver.list_options import ContinueToken
from ha.model.kube.errors import ApiError


def test_a_continue_token_has_the_format_of_upstream() -> None:
    token = ContinueToken(119434, "fx-86b59487cc-v7gs9\0")
    assert token.encode() == (
        "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6MTE5NDM0LCJzdGFydCI6ImZ4LTg2YjU5NDg3Y2MtdjdnczlcdTAwMDAifQ"
    ), "recorded from a real server"
    assert ContinueToken.decode(token.encode()) == token


@pytest.mark.parametrize(
    "token", ["!!", "e30", "eyJ2IjoidjAifQ", "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6MCwic3RhcnQiOiIifQ"]
)
def test_an_invalid_continue_token_is_400(token: str) -> None:
    with pytest.raises(ApiError) as error:
        ContinueToken.decode(token)
    assert error.value.status == 400
