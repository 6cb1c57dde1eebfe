"""Read, compare and recover the Kubernetes objects of a snapshot."""
