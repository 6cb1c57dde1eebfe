"""Point-in-time recovery: replay etcd's write-ahead log (WAL) onto a snapshot."""
