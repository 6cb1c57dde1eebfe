"""Planning of how a file gets to all masters, from the operator's machine or from one master."""
