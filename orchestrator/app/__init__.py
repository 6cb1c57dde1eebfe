"""The use cases behind the commands. They connect the pure core and the engine to the adapters that do I/O.

Throughout this package, the laptop is the machine that runs `orchestrator`, and the operator is the person who uses it.
"""
