"""The demo: a small cluster on this machine is damaged and restored."""
