"""Parsers for the Kubernetes objects that an API server stores in etcd."""
