"""Read kubeadm's facts, and copy a master's settings to another machine."""
