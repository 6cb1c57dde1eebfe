"""Point-in-time recovery: read etcd's write-ahead log (WAL), and make the state of any moment from it."""
