"""Executors for the `fleet` commands, which run one task for each of many clusters."""
