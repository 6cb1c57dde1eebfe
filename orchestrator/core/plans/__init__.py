"""Planners, which turn the inventory and the facts gathered from the hosts into the phases and steps of a plan."""
