"""``ha compare``: runs the same failures on several topologies in rounds, and reports what each one costs."""
