from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.kube.kinds import CONFIG_MAP


def test_a_value_of_another_program_is_normalized() -> None:
    codec = codec_of(CONFIG_MAP)
    foreign = b'{"data":{"x":"1"},"metadata":{"resourceVersion":"9","name":"a"},"apiVersion":"v1","kind":"ConfigMap"}'
    raw = codec.normalize(foreign)
    assert codec.decode(raw, 5) == {
        "kind": "ConfigMap",
        "apiVersion": "v1",
        "metadata": {"name": "a", "resourceVersion": "5"},
        "data": {"x": "1"},
    }
    assert codec.normalize(raw) is raw
