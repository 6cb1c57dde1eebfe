"""The local side of a run: its journal, the operator's hook commands, and notifications."""
