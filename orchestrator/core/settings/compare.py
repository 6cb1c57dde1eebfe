"""Compare two masters' settings, or one master's at two times."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.flags import names_input_file
from orchestrator.core.model.settings import Aspect, Difference
from orchestrator.core.settings.own import is_literal_flag, is_own_flag, names_own_file, own_names, without_names
from orchestrator.core.settings.secrets import shown_value
from orchestrator.core.settings.value import COMPONENTS, MISSING, MasterSettings
from orchestrator.core.text import printable

_UNORDERED_LISTS = (
    *("admission-plugins", "feature-gates", "runtime-config", "api-audiences", "cipher-suites", "controllers"),
    *("etcd-servers", "-urls", "allowed-names", "service-account-key-file"),
)
"""The endings of the flags whose items may have any order. It matters in others, such as `--authorization-mode`."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of `compare`.

    Attributes:
        differences: Versions come first, then images, flags and files.
        uncompared: Each component with the aspect of it that one side or both do not show.
        has_flags: Whether the flags of any component were compared.
    """

    differences: tuple[Difference, ...] = ()
    uncompared: tuple[tuple[str, Aspect], ...] = ()
    has_flags: bool = False


def compare(first: MasterSettings, second: MasterSettings) -> Comparison:
    """Return how the settings differ, apart from host-specific values. The result does not contain secrets."""
    differences: list[Difference] = []
    uncompared: list[tuple[str, Aspect]] = []
    for component in COMPONENTS:
        differences += _compare_programs(component, first, second)
        differences += _compare_flags(component, first, second)
        differences += _compare_files(component, first, second)
        uncompared += ((component, aspect) for aspect in _unknown_aspects(component, first, second))
    differences.sort(key=lambda difference: list(Aspect).index(difference.aspect))
    has_flags = any((component, Aspect.FLAG) not in uncompared for component in COMPONENTS)
    return Comparison(tuple(differences), tuple(uncompared), has_flags)


def compare_over_time(first: MasterSettings, second: MasterSettings) -> Iterator[Difference]:
    """Yield how the programs and flags of one master differ at two times. Host names are compared too."""
    for component in COMPONENTS:
        yield from _compare_programs(component, first, second)
        yield from _unequal_flags(component, first, second)


def _compare_programs(component: str, first: MasterSettings, second: MasterSettings) -> Iterator[Difference]:
    one = first.component(component)
    other = second.component(component)
    if _known_to_differ(one.version, other.version):
        yield _difference(component, Aspect.VERSION, one.version, other.version)
    elif _known_to_differ(one.image, other.image):
        yield _difference(component, Aspect.IMAGE, one.image, other.image)


def _difference(component: str, aspect: Aspect, first: str, second: str) -> Difference:
    return Difference(component=component, aspect=aspect, first=printable(first), second=printable(second))


def _known_to_differ(one: object, other: object) -> bool:
    return all((one, other)) and one != other


def _compare_flags(component: str, first: MasterSettings, second: MasterSettings) -> Iterator[Difference]:
    for difference in _unequal_flags(component, first, second):
        flag = difference.flag
        items = _items(flag, first.component(component).values(flag), own_names(first))
        other_items = _items(flag, second.component(component).values(flag), own_names(second))
        differs_only_in_names = bool(items) and items == other_items and not is_literal_flag(flag)
        if not (is_own_flag(component, flag) or differs_only_in_names):
            yield difference


def _unequal_flags(component: str, first: MasterSettings, second: MasterSettings) -> Iterator[Difference]:
    one = first.component(component)
    other = second.component(component)
    if one.flags is None or other.flags is None:
        return
    for flag in sorted({name for name, _ in (*one.flags, *other.flags)}):
        values = one.values(flag)
        other_values = other.values(flag)
        if _items(flag, values, []) == _items(flag, other_values, []):
            continue
        yield Difference(
            component=component,
            aspect=Aspect.FLAG,
            flag=printable(flag),
            first=_shown(flag, values),
            second=_shown(flag, other_values),
        )


def _items(flag: str, values: Sequence[str], names: list[str]) -> list[str]:
    """Return a flag's values in a form that is equal if they mean the same."""
    items = [without_names(item.strip(), names) for value in values for item in value.split(",")]
    return sorted(set(items)) if flag.endswith(_UNORDERED_LISTS) else items


def _shown(flag: str, values: Sequence[str]) -> str | None:
    if not values:
        return None
    return ",".join(shown_value(flag, value) for value in values)


def _compare_files(component: str, first: MasterSettings, second: MasterSettings) -> Iterator[Difference]:
    """Compare by content. Hashes are not shown, because a file's hash could reveal a short password in it."""
    other_files = _shared_files(component, second)
    for flag, paths in _shared_files(component, first).items():
        other_paths = other_files.get(flag, [])
        if _known_to_differ(_hashes(paths, first), _hashes(other_paths, second)):
            yield Difference(
                component=component,
                aspect=Aspect.FILE,
                flag=printable(flag),
                first=_shown_files(flag, paths, first),
                second=_shown_files(flag, other_paths, second),
            )


def _shown_files(flag: str, paths: Sequence[str], settings: MasterSettings) -> str | None:
    return _shown(flag, [path for path in paths if settings.hashes[path] != MISSING])


def _shared_files(component: str, settings: MasterSettings) -> dict[str, list[str]]:
    """Return the paths of the component's files that all masters should share, by flag."""
    files: dict[str, list[str]] = {}
    for flag, value in settings.component(component).flags or ():
        if names_input_file(flag, value) and not names_own_file(component, flag):
            files.setdefault(flag, []).append(value)
    return files


def _hashes(paths: Sequence[str], settings: MasterSettings) -> frozenset[str] | None:
    if not settings.hashes.keys() >= set(paths):
        return None
    return frozenset(settings.hashes[path] for path in paths)


def _unknown_aspects(component: str, *sides: MasterSettings) -> Iterator[Aspect]:
    shown = [side.component(component) for side in sides]
    has_versions = all(one.version for one in shown)
    has_images = all(one.image for one in shown)
    if not (has_versions or has_images):
        yield Aspect.VERSION
    if any(one.flags is None for one in shown):
        yield Aspect.FLAG
    elif any(_has_unread_file(component, side) for side in sides):
        yield Aspect.FILE


def _has_unread_file(component: str, settings: MasterSettings) -> bool:
    return any(_hashes(paths, settings) is None for paths in _shared_files(component, settings).values())
