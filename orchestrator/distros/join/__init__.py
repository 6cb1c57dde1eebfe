"""Read kubeadm's facts, and carry a master's settings to another machine."""
