"""Validates a document against the schema that the product prints."""

from typing import Any

import jsonschema

from orchestrator.app.schemas import schemas


def assert_matches_schema(name: str, document: Any) -> None:
    schema = schemas()[name]()
    jsonschema.Draft202012Validator.check_schema(schema)
    jsonschema.validate(document, schema, jsonschema.Draft202012Validator)
