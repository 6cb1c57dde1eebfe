"""Parsers for the Kubernetes objects that an API server stores in etcd.

Choose a decoder by the job. All of them read JSON and CBOR with `fields.read_document`.

- `fields` reads single fields, without loading the `protobuf` package or the table of kinds.
- `outlines` reads and patches chosen fields of many objects, in C.
- `schema` decodes whole objects into the API's JSON, in Python.
"""
