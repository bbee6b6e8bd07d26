"""Imports the modules and names of a record in every way, and prints those that are gone. `test_moved` runs it."""

import sys
from collections import Counter
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from ha.moved import new_name

for line in Path(sys.argv[1]).read_text(encoding="utf-8").splitlines():
    old, *names = line.split()
    if find_spec(old) is None:
        print(old)  # noqa: T201  (a script)
    elif not old.endswith(".__main__"):
        module = import_module(old)
        new = new_name(old) or old
        assert module is import_module(new), old
        assert module.__name__ == module.__spec__.name == new, old
        package, _, last = old.rpartition(".")
        if package and new != old:
            found = {}
            exec(f"import {old}; dotted = {old}; from {package} import {last} as taken", found)
            is_hidden_by_export = last in getattr(sys.modules[package], "__all__", ())
            assert found["dotted"] is found["taken"] is (getattr(module, last) if is_hidden_by_export else module), old
        print(*(f"{old}:{name}" for name in names if not hasattr(module, name)))  # noqa: T201

loads = Counter(one.__file__ for one in {module for name, module in sys.modules.items() if name.startswith("ha.")})
assert max(loads.values()) == 1, loads.most_common(3)
