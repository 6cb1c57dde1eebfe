"""Build message classes for the `protobuf` package, which decodes in C.

The descriptors are built at import, so there is no generated code to keep in step with that package's version.
"""

from collections.abc import Mapping
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory


def message_classes(messages: Mapping[str, str], *, checks_text: bool = False) -> dict[str, Any]:
    """Return a class for each message, from its fields: `NUMBER NAME TYPE`, separated by commas.

    Before a type, `[]` marks a repeated field, and `|` a member of the message's oneof. With ``checks_text``, which
    rules out `|`, a string that is not UTF-8 fails to decode. Otherwise it is returned as bytes.
    """
    file = descriptor_pb2.FileDescriptorProto(name="messages.proto", syntax="proto3" if checks_text else "proto2")
    for name, fields in messages.items():
        message = file.message_type.add(name=name)
        if "|" in fields:
            message.oneof_decl.add(name="choice")
        for number, field_name, kind in map(str.split, fields.split(",")):
            field, type_name = message.field.add(name=field_name, number=int(number)), kind.lstrip("[]|")
            field.label = field.LABEL_REPEATED if kind.startswith("[]") else field.LABEL_OPTIONAL
            if kind.startswith("|"):
                field.oneof_index = 0
            if type_name in messages:
                field.type, field.type_name = field.TYPE_MESSAGE, f".{type_name}"
            else:
                field.type = getattr(field, f"TYPE_{type_name.upper()}")
                if checks_text and not kind.startswith("[]"):  # proto3 records a scalar's presence only in a oneof
                    field.proto3_optional = True
                    field.oneof_index = len(message.oneof_decl)
                    message.oneof_decl.add(name=f"_{field_name}")
    pool: Any = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in messages}
