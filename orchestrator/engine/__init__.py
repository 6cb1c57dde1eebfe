"""Execute a plan on the hosts. All I/O goes through the protocols in `orchestrator.ports`."""
