"""Takes the public surface of Jetway from its program and its client libraries, and compares two surfaces."""
