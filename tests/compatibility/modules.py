"""Prints each module of a checkout, with the public names that it defines. `test_moved` imports them.

To record a release:

    python tests/compatibility/modules.py CHECKOUT > tests/data/releases/NAME/modules.txt
"""

import ast
import sys
from collections.abc import Iterator
from pathlib import Path


def defined(source: bytes) -> Iterator[str]:
    for statement in ast.parse(source).body:
        match statement:
            case ast.Assign(value=ast.Call(func=ast.Name("TypeVar" | "ParamSpec"))):
                pass
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
                yield name
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                yield name
            case ast.Assign([ast.Tuple(targets)]):
                yield from (target.id for target in targets if isinstance(target, ast.Name))


if __name__ == "__main__":
    checkout = Path(sys.argv[1])
    for file in sorted(checkout.glob("ha/**/*.py")):
        module = ".".join(file.relative_to(checkout).with_suffix("").parts).removesuffix(".__init__")
        print(module, *sorted({name for name in defined(file.read_bytes()) if name[0] != "_"}))  # noqa: T201  (a script)
