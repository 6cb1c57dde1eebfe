"""Run a temporary local etcd and API server for a rehearsal, a trial restore that tests a snapshot."""
