"""Looks for bugs inside the model during a simulation, and plants bugs that show whether the search finds them."""
