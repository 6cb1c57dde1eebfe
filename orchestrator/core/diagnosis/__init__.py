"""What is wrong with a cluster, and what to do about it.

`assembly` builds one `ClusterState` from what the hosts report. `verdict.decide` sees only that state, so its rules can
be tested on every state. `wording` and `advice` turn the verdict into sentences and a command.

Terms

- The membership is which members form the cluster, and on which hosts. A split brain has several sides. The preflight
  checks share both (`core.hosts.membership`).
- Observations are the hosts' facts, health and symptoms (`observed`). Health is what works on a host: its links to the
  peers, the API server and the controllers. Symptoms are a failed component's log and files.
- A cause says why a component fails, and how to repair it. A log message must be confirmed on the host (`causes`).
- A defect is a finding that affects the cluster's health (`defects`).
- A misplacement is a manifest or data that is not where etcd's next start needs it. It is repaired first, so that the
  other rules see an ordinary member (`misplaced`).
- A file fault is a file that keeps a host from working (`file_faults`, `stale_mounts`). `put-back` writes no other file
  (`core.plans.put_back_files`).
- The state has the members, services, defects and sources of data. Whatever was not observed is None (`state`).
- A candidate is data that the operator could keep, with its date, Nodes and objects (`candidates`, `data_summary`).
- The verdict is the next step: a remedy, or a question for the operator.
- Evidence is what differs from a working master, and what changed before the fault. The verdict never depends on it.
"""
