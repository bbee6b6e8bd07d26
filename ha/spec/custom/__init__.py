"""The fields and the rules of a user's own system: ``kind: System``."""
