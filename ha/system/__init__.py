"""The boundary between the testbed and a system under test."""
