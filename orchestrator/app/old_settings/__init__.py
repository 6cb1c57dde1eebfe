"""`restore --with-settings`, which also puts back the manifests."""
