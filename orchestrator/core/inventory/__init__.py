"""The inventory and fleet files: their models, parsers and schemas, and converters for the files of other tools.

An inventory describes one cluster and how to reach its hosts. A fleet file lists many inventories.
"""
