"""Prepare the memory of the zygote, so that its children share as much of it as possible.

A child gets its own copy of every page that it writes to. Three kinds of writes are avoidable:

* The garbage collector writes to every object that it visits. It does not visit frozen objects.
* Python's attribute cache refers to thousands of names. Replacing an entry changes the reference count of its name.
* Imports leave small free blocks all over the heap, and allocators use those first. So a new object of 50 bytes costs
  a page of 4 KiB. After these holes are filled, new objects are adjacent.
"""

from __future__ import annotations

import ctypes
import gc
import sys

_COLLECT_EVERY = 10_000
"""The number of new container objects between two garbage collections. An etcd member keeps many objects and creates
few cycles. With Python's default of 700, it spends 5 % of its time on collections under load."""
_BLOCK_BYTES = {"PyObject_Malloc": range(512, 0, -16), "PyMem_RawMalloc": (1016, 248, 56, 24)}
"""Sizes to fill, by allocator. Python keeps a pool for each size, and the C library splits larger blocks."""
_HEADER_BYTES = 16
_FREE_BYTES = 12 * 1024
"""Adjacent blocks of this total size show that no holes are left."""
_FILL_BYTES_MAX = 1 << 20
"""The limit for each block size, because an unknown allocator may never return adjacent blocks."""


def freeze() -> None:
    """Keep later allocations and garbage collections away from the pages in use."""
    sys._clear_type_cache()  # noqa: SLF001  (documented)
    gc.freeze()
    gc.collect()  # visits nothing, but empties the free lists of tuples and other types
    gc.set_threshold(_COLLECT_EVERY)
    gc.enable()
    for allocator, sizes in _BLOCK_BYTES.items():
        for size in sizes:
            _fill_holes(allocator, size)


def _fill_holes(allocator: str, size: int) -> None:
    allocate = ctypes.PYFUNCTYPE(ctypes.c_size_t, ctypes.c_size_t)((allocator, ctypes.pythonapi))
    first = last = 0
    for _ in range(_FILL_BYTES_MAX // size):
        address = allocate(size)
        if not 0 < address - last <= size + _HEADER_BYTES:
            first = address
        last = address
        if last - first >= _FREE_BYTES:
            return
