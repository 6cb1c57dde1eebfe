"""Find the lists of hosts in the values of `terraform output -json`.

Terraform has no convention for them. An output may be an address, or a list or map of addresses or of objects, and may
nest those. An object may have several addresses, so each of its fields gives a list of its own, such as
`masters.public_ip`.
"""

import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.inventory.ansible_roles import role_and_stem
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.values import Login, is_user_name, parse_login
from orchestrator.core.text import printable
from orchestrator.errors import UsageError

ADDRESS_WORDS = r"ips?|ipv[46]|addr|address(es)?|dns|fqdns?|hostnames?|hosts?|public|private|internal|external"
_NO_HOST_WORDS = (
    r"[ane]?lbs?|loadbalancer|balancer|vip|endpoint|gateway|gw|cidrs?|subnets?|netmask|nameservers?|mac|bastion"
    r"|password|token|secret|key"
)
_DNS_NAME = re.compile(r"([A-Za-z0-9][A-Za-z0-9-]*\.)*[A-Za-z][A-Za-z0-9-]*")
_MAX_ADDRESSES = 100_000
"""The limit for an output's hosts times its fields with an address."""
_NAME_FIELDS = ("name", "hostname", "node_name", "vm_name")
_USER_FIELDS = ("ssh_user", "user", "username")
_ROLE_FIELDS = ("role", "node_role", "node_type", "type")

Fields = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class ListedHost:
    """``role_hint`` is the host's own word for its role, or else its name.

    The host's address is empty if Terraform has null or an empty text for it, as for a stopped machine.
    """

    host: DraftHost
    role_hint: str


def host_lists(name: str, value: object) -> Iterator[tuple[str, list[ListedHost]]]:
    """Yield each list of hosts in an output, with the name by which `--masters` and `--workers` select it."""
    if has_word(name, _NO_HOST_WORDS):
        return
    if not isinstance(value, Mapping):
        items = _flatten(value)
        if any(isinstance(item, Mapping) for item in items):
            yield from _lists_by_field(name, list(_unnamed_objects(items)))
        else:
            yield from _addresses(name, [("", item) for item in items])
    elif any(_is_field(key) and not _is_collection(item) for key, item in value.items()):
        yield from _lists_by_field(name, [("", value)])
    elif any(_is_group(key, item) for key, item in value.items()):
        for key, item in value.items():
            yield from host_lists(f"{name}.{key}", item)
    elif any(map(_is_collection, value.values())):
        yield from _lists_by_field(name, [(str(key), _as_fields(item)) for key, item in value.items()])
    else:
        yield from _addresses(name, [(str(key), item) for key, item in value.items()])


def _unnamed_objects(items: Sequence[object]) -> Iterator[tuple[str, Fields]]:
    for item in items:
        if isinstance(item, Mapping):
            yield "", item
        elif item is None:  # a host without an address, which is reported
            yield "", {}


def has_word(name: str, pattern: str) -> bool:
    words = re.split(r"[-_.]|(?<=[a-z])(?=[A-Z])", name)
    return any(re.fullmatch(pattern, word.lower()) for word in words)


def is_ip(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _is_collection(value: object) -> bool:
    return isinstance(value, Mapping | list)


def _is_field(key: object) -> bool:
    """Return whether a key is like `public_ip`, and not a host's name such as `host-a` or `alpha.internal`."""
    name = str(key)
    if "." in name or role_and_stem(name)[0] is not None:
        return False
    if "-" in name:
        return all(has_word(word, ADDRESS_WORDS) for word in name.split("-"))
    is_numbered = any(word.isdecimal() for word in name.split("_"))
    return has_word(name, ADDRESS_WORDS) and not is_numbered


def _is_group(key: object, value: object) -> bool:
    """Return whether an entry of a map holds several hosts, such as `workers` or `private_ips`, and is not one host."""
    if isinstance(value, Mapping):
        return not any(_is_field(field) and not _is_collection(item) for field, item in value.items())
    if not isinstance(value, list):
        return False
    role, stem = role_and_stem(str(key))
    is_only_a_role = role is not None and not stem
    is_plural = str(key).endswith("s")
    return is_only_a_role or is_plural or _is_field(key)


def _flatten(value: object) -> list[object]:
    """Undo a splat inside brackets, and `join`."""
    if isinstance(value, list):
        return [*_flatten(part) for part in value]
    if isinstance(value, str):
        return [part.strip() for part in re.split(r"[,\n]", value.strip(", \n"))]
    return [value]


def _as_fields(value: object) -> Fields:
    return value if isinstance(value, Mapping) else {"ip": value}


def _addresses(name: str, entries: Sequence[tuple[str, object]]) -> Iterator[tuple[str, list[ListedHost]]]:
    role, stem = role_and_stem(name)
    may_be_name = has_word(name, ADDRESS_WORDS) or (role is not None and stem <= {"k8s"})
    hosts = []
    for position, (key, value) in enumerate(entries, 1):
        if login := _as_login(value, may_be_name=may_be_name):
            host = DraftHost(key or login.address, login.address, user=login.user, port=login.port)
            hosts.append(ListedHost(host, key))
        elif value in (None, ""):
            hosts.append(_without_address(key, position, key))
    is_nested_role = role is not None and "." in name  # only a whole output is reported for having no address at all
    if any(listed.host.address or is_nested_role for listed in hosts):
        yield name, hosts


def _without_address(name: str, position: int, role_hint: str) -> ListedHost:
    return ListedHost(DraftHost(name or f"number {position}", ""), role_hint)


def _lists_by_field(name: str, objects: Sequence[tuple[str, Fields]]) -> Iterator[tuple[str, list[ListedHost]]]:
    logins = [dict(_address_fields(fields)) for _, fields in objects]
    address_fields = list(dict.fromkeys(field for by_field in logins for field in by_field))
    if len(address_fields) > 1 and "hostname" in address_fields:  # then it is only the host's name
        address_fields.remove("hostname")
    # Beside a plain address, `USER@ADDRESS` only repeats it, or is an e-mail address.
    plain_fields: set[str] = set()
    for by_field in logins:
        plain_fields.update(field for field, login in by_field.items() if not login.user)
    if plain_fields.intersection(address_fields):
        address_fields = [field for field in address_fields if field in plain_fields]
    if len(address_fields) * len(objects) > _MAX_ADDRESSES:
        raise UsageError(printable(f"the output {name} exceeds the limit of {_MAX_ADDRESSES:,} addresses"))
    for field in address_fields:
        hosts = []
        for index, (key, fields) in enumerate(objects):
            hosts.append(_listed_host(key, fields, logins[index].get(field), position=index + 1))
        yield (name if len(address_fields) == 1 else f"{name}.{field}"), hosts


def _listed_host(key: str, fields: Fields, login: Login | None, position: int) -> ListedHost:
    name = _first_text(fields, _NAME_FIELDS) or key
    role_hint = _first_text(fields, _ROLE_FIELDS)
    if role_and_stem(role_hint)[0] is None:
        role_hint = name
    if login is None:
        return _without_address(name, position, role_hint)
    user = login.user or _first_text(fields, _USER_FIELDS)
    host = DraftHost(name or login.address, login.address, user=user if is_user_name(user) else "", port=login.port)
    return ListedHost(host, role_hint)


def _address_fields(fields: Fields) -> Iterator[tuple[str, Login]]:
    """Yield one host's addresses. Each position in a list is a field of its own, because it is another network.

    A whole resource has them in a nested block, such as `network_interface`.
    """
    for field, value in fields.items():
        if has_word(str(field), _NO_HOST_WORDS):
            continue
        may_be_name = has_word(str(field), ADDRESS_WORDS)
        for index, item in enumerate(_flatten(value)):
            name = f"{field}{index + 1}" if index else str(field)
            if isinstance(item, Mapping):
                yield from ((f"{name}.{inner}", login) for inner, login in _address_fields(item))
            elif login := _as_login(item, may_be_name=may_be_name):
                yield name, login


def _first_text(fields: Fields, names: Sequence[str]) -> str:
    for name in names:
        text = fields.get(name)
        if isinstance(text, str) and text:
            return text
    return ""


def _as_login(value: object, *, may_be_name: bool) -> Login | None:
    """Parse an address, or `USER@ADDRESS[:PORT]`. Without a user, a port is more likely that of a service."""
    if not isinstance(value, str):
        return None
    login = Login("", value, None)
    if "@" in value:
        try:
            login = parse_login(value)
        except UsageError:
            return None
        if not is_user_name(login.user):
            return None
    address = _as_address(login.address, may_be_name=may_be_name)
    return login._replace(address=address) if address else None


def _as_address(value: str, *, may_be_name: bool) -> str | None:
    """Return the address in a value. An id or a machine type looks like a DNS name, so the context must allow one."""
    try:
        interface = ipaddress.ip_interface(value)
    except ValueError:
        is_name = may_be_name and _DNS_NAME.fullmatch(value)
        return value if is_name else None
    is_subnet = interface.network.num_addresses > 2 and interface.ip == interface.network.network_address
    if is_subnet or interface.ip.is_unspecified:
        return None
    return value.partition("/")[0]
