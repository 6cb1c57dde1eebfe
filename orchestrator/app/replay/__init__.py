"""Point-in-time recovery: read etcd's write-ahead log (WAL), and rebuild the state at any moment from it."""
