"""What is wrong with a cluster, and what to do about it.

`assembly` builds one `ClusterState` from what the hosts report. `verdict.decide` sees only that state, so its rules can
be tested on every state. `wording` and `advice` turn the verdict into sentences and a command.
"""
