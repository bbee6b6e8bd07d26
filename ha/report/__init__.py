"""Shows a result: in the terminal, as JUnit XML, as a self-contained page, and as the files of a run directory.

* `terminal` and `progress`: rich renderables and a live display; the caller owns the console.
* `junit`, `page`: a `Run` as JUnit XML and as HTML.
* `presentation`: what differs between systems. `kubernetes` and `custom` override its defaults.
* `directory`: writes the files of a run directory and reads one back.
* `benchmark`, `check`, `fuzz`: the output of the commands of these names.

Nothing here judges a run: every statement comes from the result, or is counted from the history.
"""
