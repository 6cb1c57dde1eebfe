"""Find the line that says why a program has exited, in the logs of etcd, Kubernetes, the runtimes and systemd."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from orchestrator.core.text import printable
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES

MAX_QUOTE_CHARS = 400
_MAX_LOG_CHARS, _MAX_LINE_CHARS = 300_000, 4000
_RECENT_LINES = 200
"""How many lines count as the end of a log. A program that has written more after a fatal line has started again."""

_CRI_PREFIX = re.compile(r"^\S+ std(?:out|err) [FP] ?")
_DOCKER_RECORD = re.compile(r'\{"log":"((?:\\.|[^"\\])*)')
_JSON_FIELDS = tuple(re.compile(rf'"{name}":"((?:\\.|[^"\\])*)"') for name in ("msg", "error", "err"))
_ESCAPE = re.compile(r"\\(u00[0-7][0-9a-f]|.)")
_ESCAPED_QUOTE = re.compile(r'(?<!\\)\\+"')  # each layer that wraps an error escapes its quotes again
_HEADER = re.compile(r"^(?:[IWEF]\d{4} [\d:.]+ +\d+ \S+\] |[\d/-]{10} [\d:.]+ (?:[A-Z] \| )?)")  # klog's, etcd 3.4's
_STRUCTURED = (  # klog's messages in which one quoted part says it all
    re.compile(r'"command failed" err="(.*)"'),
    re.compile(r'"(?:Failed to watch|Unhandled Error)" err="(.*)" logger=.*'),
    re.compile(r'"([^"]+)"'),
)
_NOISE = re.compile(
    r"\s|$|goroutine \d|created by |\S+\(.*\)$|\[signal |[a-z0-9]{2,6} +0x|.*\] FLAG: "  # stack traces; flags' values
)
_FATAL = re.compile(
    r'"level":"(?:fatal|panic)"|level=fatal|^panic: |^fatal error: |^F\d{4} | C \| |"command failed"|^[Ee]rror: '
    r"|^flag provided but not defined|^invalid (?:boolean )?value |^flag needs an argument|^exec \S+: "
    r"|failed to verify flags|error verifying flags|permanently removed from the cluster|^containerd: |^failed to start"
    r'|"Error (?:starting|building) controller'  # the controller-manager logs these as errors, and then exits
    r"|Failed (?:at step|to locate executable|to execute|to load environment)|killed by the OOM killer|'oom-kill'"
)
_VAGUE = re.compile(r"invalid memory address|^fatal error: fault")
_STOPPED = re.compile(r"received signal; shutting down|received \w+ signal, shutting down|^Stopping \S")
_RUNNING = re.compile(r"ready to serve client requests")
_ERROR_MESSAGE = re.compile(r'"level":"(?:warn|error)"|level=error|^E\d{4} |^W\d{4} | [EW] \| |Main process exited')
_SECRETS = (
    (re.compile(r"(?<=is missing) in '.*"), ""),  # the API server prints a configuration that it cannot decode
    (re.compile(r"&Container\{.*|-----BEGIN .*"), "…"),  # kubelet prints a container with its environment
    (re.compile(r"(?<=://)[^/@\s]+(?=@)"), "…"),
    (
        re.compile(
            r"""(?i)((?:password|passwd|secret|token|credential)s?\\?["']?(?:=|: ?(?=\\?["'])|:(?! )))"""
            r"""(?!(?:true|false)(?:[,"\s]|$))\S+"""  # a feature gate's name can end in such a word
        ),
        r"\1…",
    ),
    (re.compile(r"(?i)\b(bearer) \S+"), r"\1 …"),
    (re.compile(r"\b[a-z0-9]{6}\.[a-z0-9]{16}\b|\beyJ[\w.-]+"), "…"),  # a bootstrap token; a JWT
    (re.compile(r"[A-Za-z0-9+/]{22,}={1,2}(?![\w\"/])|[A-Za-z0-9+/]{22,}={1,2}(?=\"(?!\w))"), "…"),
)
_LONG_WORD = re.compile(r"[A-Za-z0-9+]{32,}")
_UNSPEAKABLE = re.compile(r"\+|\d\D*\d|[b-df-hj-np-tv-xz]{5}|[jqvzJQVZ][b-df-hj-np-tv-xz]|[jq][A-Z]")


@dataclass(frozen=True, slots=True)
class LogEnd:
    """How a log ends. Each message is one line of text without secrets.

    Attributes:
        fatal: The last fatal message, unless the program has served or was stopped since.
        was_stopped: Whether the program was told to stop, and has neither served nor failed since.
        error_messages: The warnings and errors since it last began to serve, newest first.
        last: The last message of any kind; empty if there is no log.
    """

    fatal: str = ""
    was_stopped: bool = False
    error_messages: tuple[str, ...] = ()
    last: str = ""


def parse_log(text: str) -> LogEnd:
    """Parse the end of a container's log file, or the output of `docker logs` or `journalctl -o cat`."""
    lines = [_unwrap(line[:_MAX_LINE_CHARS]) for line in text[-_MAX_LOG_CHARS:].split("\n")]
    recent = [line for line in _with_reasons(lines) if not _NOISE.match(line)][-_RECENT_LINES:][::-1]
    fatal: list[str] = []
    error_messages: list[str] = []
    was_stopped = False
    for line in recent:
        if _STOPPED.search(line) or _RUNNING.search(line):
            was_stopped = not fatal and not _RUNNING.search(line)
            break
        if _FATAL.search(line):
            fatal.append(line)
        elif _ERROR_MESSAGE.search(line):
            error_messages.append(line)
    return LogEnd(
        fatal=_quote(_most_telling(fatal)) if fatal else "",
        was_stopped=was_stopped,
        error_messages=tuple(map(_quote, error_messages)),
        last=_quote(recent[0]) if recent else "",
    )


def _with_reasons(lines: list[str]) -> Iterator[str]:
    """Give an error of several lines its reason, which klog puts first. The further lines can hold a file with keys."""
    for line, following in zip(lines, (*lines[1:], ""), strict=True):
        if line.endswith(" err=<"):
            yield f'{line.removesuffix("<")}"{following.strip()}"'
        else:
            yield line


def _most_telling(newest_first: list[str]) -> str:
    """Return the newest fatal line, or the one before it if that has the details.

    etcd logs a panic with its error. Go then repeats the message alone, or a deferred call panics over a nil pointer.
    """
    newest, *earlier = newest_first
    repeats = earlier and log_message(earlier[0]).startswith(newest.removeprefix("panic: "))
    return earlier[0] if earlier and (repeats or _VAGUE.search(newest)) else newest


def log_message(line: str) -> str:
    """Return the message and the error of a line in JSON, or else the line itself."""
    text = _unwrap(line[:_MAX_LINE_CHARS])
    parts = [_unescape(match[1]) for field in _JSON_FIELDS if (match := field.search(text))]
    return ": ".join(parts) if parts and '{"' in text[:100] else text


def _unwrap(line: str) -> str:
    """Remove what the container runtime has put around a line."""
    if record := _DOCKER_RECORD.match(line):
        return _unescape(record[1]).rstrip("\n")
    return _CRI_PREFIX.sub("", line)


def _unescape(text: str) -> str:
    def character(match: re.Match[str]) -> str:
        return chr(int(match[1][1:], 16)) if len(match[1]) > 1 else {"n": "\n", "t": "\t"}.get(match[1], match[1])

    return _ESCAPE.sub(character, text)


def _quote(line: str) -> str:
    """Return a line's message for the screen. A long one loses its middle, because Go puts the root cause last."""
    message = _HEADER.sub("", log_message(line))
    for form in _STRUCTURED:
        if match := form.fullmatch(message):
            message = _unescape(match[1])
    message = printable(_ESCAPED_QUOTE.sub('"', message))
    for pattern, replacement in _SECRETS:
        message = pattern.sub(replacement, message)
    message = _LONG_WORD.sub(lambda word: word[0] if _is_name(word[0]) else "…", message)
    half = MAX_QUOTE_CHARS // 2
    return message if len(message) <= MAX_QUOTE_CHARS else f"{message[:half]} … {message[-half:]}"


def _is_name(word: str) -> bool:
    """Distinguish a name, such as a feature gate's, from a random key: it has pronounceable, capitalised words."""
    if word in BUILT_IN_RESOURCES:
        return True
    parts = re.findall("[A-Z][a-z]+", word)
    if len(parts) < 2 or _UNSPEAKABLE.search(word):
        return False
    letters = "".join(parts).lower()
    has_long_parts = len(letters) >= 4.5 * len(parts)
    has_vowels = len(re.findall("[aeiouy]", letters)) >= 0.3 * len(letters)
    return has_long_parts and has_vowels and len(letters) >= 0.7 * len(word)
