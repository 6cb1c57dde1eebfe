"""Decisions about single Kubernetes objects: how to export them, compare them and recover them into a live cluster."""
