"""Applications that record their leader in etcd, where a restore can promote a stale replica."""
