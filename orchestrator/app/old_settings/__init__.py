"""`restore --with-settings`, which also restores the static pod manifests."""
