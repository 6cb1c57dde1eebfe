"""Find what is unsafe in the command of `--upload`: a secret in its text, or a failure that its exit code hides.

This catches the usual mistakes. It cannot see into a script, nor know the options of every program.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import dropwhile, pairwise

_CREDENTIAL_NAME = (
    r"(secret|password2?|passwd|passphrase|(?<![a-z])pass|sshpass|token|bearer|\bsig|signature"
    r"|(secret|access|account|api|application|storage|customer|encryption|sse-c|b2|swift|azureblob|\bst)[_-]?key)"
)
_LITERAL = r"(?!\$|`|(file|env|fd):)[^\s\"']"
"""The start of a literal value, as opposed to one that is read on the master."""
_SECRET_OPTION = re.compile(rf"--?(?!no-|ask-)[\w-]*{_CREDENTIAL_NAME}", re.IGNORECASE)
_SECRET_IN_WORD = re.compile(
    rf"""://[^/\s:@]*:{_LITERAL}[^\s@/]*@
    | {_CREDENTIAL_NAME}=["']?{_LITERAL}
    | ^(-H|--header=)?[\w-]*(-token|-key|cookie):\s*{_LITERAL}
    | authorization:\s*(\w+\s+)?+{_LITERAL}""",
    re.IGNORECASE | re.VERBOSE,
)
_SECRET_ARGUMENTS = {
    "curl": r"(-[a-zA-Z]*[uU] ?|--(proxy-)?user[ =])[^\s:]*:",
    "lftp": r"-u ?[^\s,]*,",
    "smbclient": r"(-U ?|--user[ =])[^\s%]*%",
    "ncftpput": r"-p ?",
    "openssl": r"-[kK] ",
    "swift": r"(-K ?|--key[ =])",
    "zip": r"-P ?",
    "7z": r"-p",
}
"""The option that precedes a secret, for programs where the option's name does not reveal that."""
_SSHPASS = re.compile(rf"\bsshpass (-v )?-p ?{_LITERAL}")
_CURL_SWITCHES = "[sSLkvgijlnNqRZ46#]*"
"""Short options without a value, which may precede another in one word."""
_FAILING_CURL = re.compile(rf" (-{_CURL_SWITCHES}f|--fail(-with-body)?( |$))")
_UNREADABLE_CURL = re.compile(rf" (-{_CURL_SWITCHES}f?{_CURL_SWITCHES}K|--config )|\b(s?ftps?|scp|smbs?|file)://")
"""With other protocols than HTTP, curl fails by itself. A configuration file may have any option."""
_SENDING_CURL = re.compile(r" (-[a-zA-Z46#]*T|--upload-file )|@|\$\{?FILE\b")
"""Tells an upload from another request, such as a heartbeat."""
_STATUS_TEST = re.compile(r"%\{(http|response)_code\}.*(\be?grep |\btest |\[ |\bcase | = | == | -eq |\bawk )")
_STATUS_EXAMPLE = """curl -sS -o /dev/null -w "%{http_code}" -T "$FILE" "https://HOST/$NAME" | grep -q ^2"""
_WRAPPERS = frozenset(
    (
        *("sudo", "doas", "runuser", "env", "exec", "command", "xargs", "nohup", "setsid", "stdbuf"),
        *("nice", "ionice", "trickle", "timeout", "time", "flock", "sshpass", "proxychains", "proxychains4"),
    )
)
"""The programs that start the program in one of their arguments."""
_KEYWORDS = frozenset(("if", "then", "else", "do", "while", "until", "!", "{", "("))
_SEPARATORS = frozenset(("|", "||", "&&", ";", "&"))
_SHELLS = frozenset(("sh", "ash", "dash", "bash", "ksh", "zsh", "su", "runuser", "flock"))
"""The programs that start another shell for the argument of their `-c`."""


def has_secret(command: str) -> bool:
    words = _split(command)
    if any(_SECRET_IN_WORD.search(word) for word in words):
        return True
    if any(_has_secret_argument(simple) for simple in _simple_commands(words)):
        return True
    # A quoted word can be a command for ssh or for another shell.
    return any(has_secret(word) for word in words if " " in word and word != command)


def find_hidden_failure(command: str) -> str | None:
    """Say how a part of the command could fail unnoticed, although it runs with `-e` and `-o pipefail`."""
    words = _split(command)
    if "&" in words or "<(" in words or ">(" in words:
        return "a command in the background could fail unnoticed; do not use `&`, `<(…)` and `>(…)`"
    if _discards_and_list(words):
        return "in `A && B; C`, a failure of A goes unnoticed; write `A; B; C`, which stops at the first failure"
    for simple in _simple_commands(words):
        if _has_inner_pipeline(simple) and "pipefail" not in " ".join(simple):
            return "a pipeline in an inner shell could fail unnoticed; start it with `bash -e -o pipefail -c`"
    return None


def find_ignored_refusal(command: str) -> str | None:
    """Say which program exits with 0 although the server refuses a file."""
    if any(not _FAILING_CURL.search(call) for call in _untested_http_uploads(command)):
        return f"--upload: curl exits with 0 if the server refuses a file; test the status code: `{_STATUS_EXAMPLE}`"
    if any(not re.search(r" -[46AaCfNpqrv]*b", call) for call in _calls_of("sftp", command)):
        return "--upload: sftp exits with 0 if the server refuses a file, so that would go unnoticed; add -b -"
    return None


def find_ignored_redirect(command: str) -> str | None:
    """`-L` does not help: it would follow a redirect to a login page, which answers with 200."""
    if not _untested_http_uploads(command):
        return None
    return (
        "--upload: curl -f exits with 0 after a redirect, as from a moved bucket or a login page; "
        f"test the status code: `{_STATUS_EXAMPLE}`"
    )


def _untested_http_uploads(command: str) -> list[str]:
    if _STATUS_TEST.search(command):
        return []
    calls = _calls_of("curl", command)
    return [call for call in calls if _SENDING_CURL.search(call) and not _UNREADABLE_CURL.search(call)]


def _calls_of(program: str, command: str) -> Iterator[str]:
    """Yield each simple command that runs the program, also in an inner shell. A path or a user may have its name."""
    for simple in _simple_commands(_split(command)):
        words = list(dropwhile(lambda word: word in _KEYWORDS or re.match(r"\w+=", word), simple))
        names = [posixpath.basename(word) for word in words]
        if names and _starts_program(names, program):
            yield " ".join(words)
        if not _SHELLS.isdisjoint(names):
            for script in _inner_scripts(words):
                yield from _calls_of(program, script)


def _starts_program(names: Sequence[str], program: str) -> bool:
    if names[0] not in _WRAPPERS:
        return names[0] == program
    # The last word is an argument, and so is the word after `-u`.
    return any(name == program and before != "-u" for before, name in pairwise(names[:-1]))


def _inner_scripts(words: Sequence[str]) -> list[str]:
    return [script for option, script in pairwise(words) if re.fullmatch(r"-[a-z]*c", option)]


def _has_secret_argument(words: Sequence[str]) -> bool:
    for option, value in pairwise(words):
        if _SECRET_OPTION.fullmatch(option) and re.match(_LITERAL, value) and not value.startswith("--"):
            return True
    text = " ".join(words)
    programs = _SECRET_ARGUMENTS.keys() & map(posixpath.basename, words)
    if any(re.search(f" {_SECRET_ARGUMENTS[program]}{_LITERAL}", text) for program in programs):
        return True
    return bool(_SSHPASS.search(text))


def _discards_and_list(words: Sequence[str]) -> bool:
    """`sh -e` continues after a failure to the left of `&&`."""
    last_separator: str | None = None
    for word, following in pairwise(words):
        ends_and_list = last_separator == "&&" and word == ";"
        if ends_and_list and following not in ("then", "else", "fi", "do", "done", "}"):
            return True
        if word in ("&&", "||", ";"):
            last_separator = word
    return False


def _has_inner_pipeline(words: Sequence[str]) -> bool:
    if _SHELLS.isdisjoint(map(posixpath.basename, words)):
        return False
    return any("|" in _split(script) for script in _inner_scripts(words))


def _simple_commands(words: Sequence[str]) -> Iterator[Sequence[str]]:
    ends = [index for index, word in enumerate(words) if word in _SEPARATORS]
    for before, end in pairwise((-1, *ends, len(words))):
        yield words[before + 1 : end]


def _split(command: str) -> list[str]:
    lexer = shlex.shlex(command, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    lexer.commenters = ""
    try:
        return list(lexer)
    except ValueError:  # the master's own shell validates the syntax
        return command.split()
