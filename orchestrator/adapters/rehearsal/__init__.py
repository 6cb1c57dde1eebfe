"""Run a temporary local etcd and API server for a rehearsal."""
