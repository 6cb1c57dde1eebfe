"""The command line: each command parses its options, calls `app`, and prints the result.

Throughout this package, the laptop is the machine that runs `orchestrator`, and a run is the execution of one plan. The
docstring of each command function is its help text.
"""
