"""What is known about a machine that kubeadm will set up as a master."""
