"""Find the variables that one file of a host script overwrites while another still needs them.

The script is followed from top to bottom, into every branch and every called function. This reads only the part of the
shell's grammar that the templates use.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from orchestrator.core.model.script_header import parse_header

Event = tuple[str, str, "list[Event]"]
"""A kind (read, write, call, include, function, subshell or loop), a name, and the events inside."""

_BLANK = re.compile(r"(?:[ \t]|\\\n|#.*)*")
_INCLUDE = re.compile(r'{% include "([^"]+)" %}')
_FUNCTION = re.compile(r"(\w+)\(\) *")
_OPERATOR = re.compile(r"&&|\|\||;;|[;&|()\n]|\Z")
_PIECE = re.compile(r"""\\.|'[^']*'|\$\(\(|\$\(|\$\{?#?[a-z_]\w*|\$\{|[<>]&|[^\s;&|()]""", re.DOTALL)
_QUOTED_PIECE = re.compile(r"\\.|\$\(\(|\$\(|\$\{?#?[a-z_]\w*|.", re.DOTALL)
_BRACED_PIECE = re.compile(f"'[^']*'|{_QUOTED_PIECE.pattern}", re.DOTALL)
_HERE_DOCUMENT = re.compile(r"<<-?'?(\w+)'?")
_CLOSERS = {"{": "}", "(": ")", "if": "fi", "case": "esac", "for": "done", "while": "done", "until": "done"}


@dataclass
class _Parser:
    text: str
    at: int = 0
    delimiter: str = ""

    def match(self, pattern: re.Pattern[str]) -> re.Match[str] | None:
        if found := pattern.match(self.text, self.at):
            self.at = found.end()
        return found

    def token(self, events: list[Event]) -> str:
        """Return the next operator or word, and record what the word expands."""
        self.match(_BLANK)
        if operator := self.match(_OPERATOR):
            if operator[0] == "\n" and self.delimiter:
                end = self.text.index(f"\n{self.delimiter}\n", self.at - 1)
                events += [("read", name, []) for name in re.findall(r"\$\{?([a-z_]\w*)", self.text[self.at : end])]
                self.at, self.delimiter = end + len(self.delimiter) + 2, ""
            return operator[0]
        start, is_quoted, braces = self.at, False, 0
        while piece := self.match(_QUOTED_PIECE if is_quoted else _BRACED_PIECE if braces else _PIECE):
            if piece[0] == '"':
                is_quoted = not is_quoted
            elif piece[0] == "$((":
                end = self.text.index("))", self.at)
                events += [("read", name, []) for name in re.findall(r"[a-z_]\w*", self.text[self.at : end])]
                self.at = end + 2
            elif piece[0] == "$(":
                events.append(("subshell", "", self.block(")")))
            elif piece[0].startswith("$"):
                braces += piece[0].startswith("${") and not is_quoted
                events.append(("read", piece[0].lstrip("${#"), []))
            elif piece[0] == "}" and braces and not is_quoted:
                braces -= 1
        word = self.text[start : self.at]
        if here := _HERE_DOCUMENT.fullmatch(word):
            self.delimiter = here[1]
        return word

    def block(self, closer: str) -> list[Event]:
        events: list[Event] = []
        is_piped = False
        while True:
            command, end = self.command(closer)
            if end == ")" and closer == "esac":  # that was a pattern
                command = [event for event in command if event[0] != "call"]
            events += [("subshell", "", command)] if is_piped or end in ("|", "&") else command
            is_piped = (end == "|" and closer != "esac") or (is_piped and not command and end == "\n")
            if end == closer:
                return events
            assert end, f"no {closer}"

    def command(self, closer: str) -> tuple[list[Event], str]:
        """Return the events of one command, and the token that ends it."""
        events: list[Event] = []
        words: list[str] = []
        self.match(_BLANK)
        if include := self.match(_INCLUDE):
            events.append(("include", include[1], []))
        elif function := self.match(_FUNCTION):
            body, end = self.command(closer)
            return [("function", function[1], body)], end
        while not _OPERATOR.fullmatch(token := self.token(events)) or token == "(":
            if not words and token == closer:
                break
            if not words and token in _CLOSERS:
                events += self.compound(token)
            elif not words and (assignment := re.match(r"(\w+)=", token)):
                events.append(("write", assignment[1], []))
            elif words or token not in ("then", "else", "elif", "do", "!", "export"):
                words.append(token)
        if words[:1] == ["read"]:
            events += [("write", word, []) for word in words[1:] if word.isidentifier()]
        if words[:1] == ["side_by_side"]:
            events += [("subshell", "", [("call", word, [])]) for word in words[1:3]]
        called = words[2:3] if words[:1] == ["fact"] else []
        return events + [("call", word, []) for word in (*words[:1], *called)], token

    def compound(self, opener: str) -> list[Event]:
        head: list[Event] = [("write", self.token([]), [])] if opener == "for" else []
        while opener == "case" and self.token(head) != "in":
            pass
        kind = {"(": "subshell", "for": "loop", "while": "loop", "until": "loop"}.get(opener)
        body = head + self.block(_CLOSERS[opener])
        return [(kind, "", body)] if kind else body


@dataclass
class LeakFinder:
    """``leaks`` has a line for each variable that a file sets, another file overwrites, and the first reads again."""

    templates: Mapping[str, str]
    leaks: set[str] = field(default_factory=set)
    _parsed: dict[str, list[Event]] = field(default_factory=dict)
    _functions: dict[str, tuple[str, list[Event]]] = field(default_factory=dict)
    _script: str = ""
    _values: frozenset[str] = frozenset()

    def follow(self, *files: str) -> None:
        """Follow a script that consists of these files, and then each function of the last one."""
        self._functions, self._script = {}, files[-1]
        self._values = parse_header(self.templates[self._script]).names
        self._run([("include", file, []) for file in files], "", dict.fromkeys(self._values, (self._script,)), ())
        for file, body in tuple(self._functions.values()):
            if file == self._script:
                self._run(body, file, {}, ())

    def _run(self, events: list[Event], file: str, writers: dict[str, tuple[str, ...]], calls: tuple[str, ...]) -> None:
        for kind, name, inner in events:
            if kind == "write":
                writers[name] = (*(other for other in writers.get(name, ()) if other != file), file)
            elif kind == "read":
                *earlier, last = writers.get(name, (file,))
                is_value = name in self._values and last != self._script
                if last != file and (file in earlier or is_value):
                    self.leaks.add(f"{last} overwrites ${name} of {file}")
            elif kind == "function":
                self._functions[name] = (file, inner)
            elif kind == "include":
                if name not in self._parsed:
                    self._parsed[name] = _Parser(self.templates[name]).block("")
                self._run(self._parsed[name], name, writers, calls)
            elif kind == "call" and name in self._functions and name not in calls:
                self._run(self._functions[name][1], self._functions[name][0], writers, (*calls, name))
            elif kind == "subshell":
                self._run(inner, file, dict(writers), calls)
            elif kind == "loop":  # twice, because one round may spoil the next
                self._run(inner * 2, file, writers, calls)
