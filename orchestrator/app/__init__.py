"""The use cases behind the commands. They connect the pure core and the engine to the adapters that do I/O."""
