"""Unmodified PySyncObj 0.3.17 as an engine: a store with known bugs, which the checkers must find.

`replica` drives the library's own class, `patches` and `files` connect it to the host, `transport` to its peers.
"""
