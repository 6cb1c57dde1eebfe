"""The use cases behind the commands. They connect the pure core and the engine to the adapters that do I/O.

Throughout this package, the laptop is the machine that runs `orchestrator`, and the operator is the person who uses it.
A master is a host with an etcd member. A run is the execution of one plan, and an attempt is one process that works on
a run.
"""
