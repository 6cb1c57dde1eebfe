"""Decisions about single Kubernetes objects: how to export them, compare them and recover them into a live cluster.

A recovery copies selected objects from a snapshot into a running cluster through its API server. Unlike a restore, it
does not stop etcd or replace etcd's data.
"""
