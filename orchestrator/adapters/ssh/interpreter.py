"""A shell on a host that runs one call after another, and remembers the scripts that it was sent.

Scripts are large and share most of their functions. So the text of a call is cut into pieces, and each piece is sent
once, compressed. The pieces live in unexported variables of the shell: never in a file, an environment or a command
line. They end with the shell, so a new connection starts from nothing, and there is nothing to clean up.

Each call runs in its own `sh -s`, and therefore sees nothing of other calls.
"""

import gzip
import hashlib
import re
import secrets

from orchestrator.adapters.ssh.command_text import wrap_streaming_script
from orchestrator.adapters.ssh.streams import CallOutput, Process

# `read` takes only its line. `head` may take more than it prints, so nothing may follow a request until it is answered.
# A call has ended when all its processes have closed their output, which the two `cat` wait for. Only then does `_call`
# print the end marks.
START_SCRIPT = wrap_streaming_script(r"""
_load() {
    _text=$(head -c "$1" | $_unpack) || exit
    eval "$_text"
}
_run() {
    "$1" | sh -s 3>&- 4>&- 5>&-
    echo "$?" >&5
}
_call() {
    { _status=$({ { _run "$1" 2>&1 >&3 | cat >&2; } 3>&1 | cat >&4; } 5>&1); } 4>&1
    printf '%s%03d' "$2" "${_status:-255}"
    printf '%s000' "$2" >&2
}
_unpack='cat'
if { gzip </dev/null | gzip -d; } 2>/dev/null; then _unpack='gzip -d'; fi
echo "$_unpack"
while read -r _line; do eval "$_line"; done""")
"""Turns `sh -s` into an interpreter. It prints the start marker, and then a line that says how it unpacks."""

MAX_REMEMBERED_BYTES = 4 << 20
"""A shell that holds more than this is replaced. All scripts together are smaller, but values never stop coming."""

_FUNCTION_END = re.compile(rb"(?<=\n[})]\n)")


class Interpreter:
    """The laptop's side of one such shell. Whatever a method returns must be sent, or the shell must be closed."""

    def __init__(self, process: Process, *, has_gzip: bool) -> None:
        self.process = process
        self.remembered_bytes = 0
        self._has_gzip = has_gzip
        self._variables: dict[bytes, bytes] = {}  # by the digest of a piece
        self._functions: dict[bytes, bytes] = {}  # by the digest of the whole text that each prints

    def is_closing(self) -> bool:
        return self.process.is_closing()

    def close(self) -> None:
        self.process.channel.abort()  # `close` would hang if the host does not read its input

    def missing_bytes(self, text: bytes) -> int:
        """Return how much of the text the shell does not have yet."""
        if _digest(text) in self._functions:
            return 0
        return sum(len(piece) for piece in _FUNCTION_END.split(text) if _digest(piece) not in self._variables)

    def call(self, text: bytes) -> tuple[bytes, CallOutput, CallOutput]:
        """Return the input that runs the text, and the call's stdout and stderr."""
        end_mark = b"=" + secrets.token_hex(12).encode()
        request = self._request(text, b"_call %b " + end_mark)
        return request, CallOutput(self.process.stdout, end_mark), CallOutput(self.process.stderr, end_mark)

    def hand_over(self, text: bytes) -> bytes:
        """Return the input that runs the text in the shell itself, as its last call.

        Input that is sent after the text's first output goes to the text's commands.
        """
        return self._request(text, b'eval "$(%b)"; exit')

    def _request(self, text: bytes, line: bytes) -> bytes:
        """Return the line, with the name of a function that prints the text, and all that the function still needs.

        The shell prints a newline as soon as the request begins to arrive, and another once it has all of it.
        """
        digest = _digest(text)
        if digest in self._functions:
            return b"echo; echo; %b\n" % (line % self._functions[digest])
        function = self._functions[digest] = b"_f%d" % len(self._functions)
        data = self._define(function, text)
        self.remembered_bytes += len(data)
        if self._has_gzip:
            data = gzip.compress(data, compresslevel=6, mtime=0)
        return b"echo; _load %d; echo; %b\n%b" % (len(data), line % function, data)

    def _define(self, function: bytes, text: bytes) -> bytes:
        """Return shell code that defines the function. The braces make code that was cut short define nothing."""
        lines = [b"{"]
        references = []
        for piece in _FUNCTION_END.split(text):
            digest = _digest(piece)
            if digest not in self._variables:
                self._variables[digest] = b"_%d" % len(self._variables)
                lines.append(b"%b='%b'" % (self._variables[digest], piece.replace(b"'", rb"'\''")))
            references.append(b"$" + self._variables[digest])
        lines.append(b'%b() { printf %%s "%b"; }' % (function, b"".join(references)))
        lines.append(b"}")
        return b"\n".join(lines)


def _digest(text: bytes) -> bytes:
    return hashlib.sha256(text).digest()
