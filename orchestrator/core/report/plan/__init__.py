"""What a plan shows before it is confirmed."""
