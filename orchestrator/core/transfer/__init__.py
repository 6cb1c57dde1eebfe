"""Planning of how a file gets to all masters, from the laptop or from one master."""
