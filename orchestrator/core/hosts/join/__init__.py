"""What is known about a machine that kubeadm is to make a master."""
