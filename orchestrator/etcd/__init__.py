"""Parsers for etcd's files and responses: bbolt, snapshots, the WAL and the member API."""
