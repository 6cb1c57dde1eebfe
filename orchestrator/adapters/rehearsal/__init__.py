"""Run a temporary etcd and API server on the laptop."""
