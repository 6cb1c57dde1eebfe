"""The generator of the schema table that is used to decode Kubernetes objects stored as protobuf."""
