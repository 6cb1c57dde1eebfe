"""Evaluate the results of a rehearsal: a trial restore of a snapshot into a temporary etcd."""
