"""Access to Kubernetes objects: kubectl, decryption and the schema table."""
