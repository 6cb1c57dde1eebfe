"""Rehearse a restore in a temporary etcd."""
