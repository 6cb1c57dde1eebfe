"""The inventory and fleet files: their models, parsers and schemas, and imports from the files of other tools."""
