"""The local side of a run (one execution of a plan): its journal, the operator's hook commands, and notifications."""
