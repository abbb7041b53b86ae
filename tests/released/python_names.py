#!/usr/bin/env python3
"""Prints every public name of the Python package, and every argument by its name.

usage: PYTHONPATH=FOLDER_WITH_DTT tests/released/python_names.py > tests/released/VERSION/python/names.txt
"""

from __future__ import annotations

import inspect
import types

import dtt


def names() -> set[str]:
    found = set[str]()

    def arguments(path: str, call: object) -> None:
        try:
            signature = inspect.signature(call)  # type: ignore[arg-type]
        except TypeError, ValueError:
            return
        kinds = (inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY)
        found.update(
            f"{path}({one.name}=)" for one in signature.parameters.values() if one.kind in kinds and one.name != "self"
        )

    for module in (dtt, dtt.blocking):
        for name in module.__all__:
            path, value = f"{module.__name__}.{name}", getattr(module, name)
            found.add(path)
            if not isinstance(value, type) or isinstance(value, types.GenericAlias):
                if callable(value):
                    arguments(path, value)
                continue
            arguments(path, value)
            for member in dir(value):
                if not member.startswith("_") and not hasattr(BaseException, member):
                    found.add(f"{path}.{member}")
                    arguments(f"{path}.{member}", getattr(value, member))
    return found


if __name__ == "__main__":
    print(*sorted(names()), sep="\n")
