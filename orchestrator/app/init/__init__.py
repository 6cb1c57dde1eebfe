"""Write a first inventory."""
