"""An age key, and a small snapshot to encrypt with it."""

from pathlib import Path

CORPUS = Path(__file__).parents[1] / "fuzz/corpus/kubernetes.db"


def make_age_key(path: Path) -> tuple[Path, str]:
    """Write a secret key as `age-keygen` does; return its file and its public key."""
    import pyrage

    identity = pyrage.x25519.Identity.generate()
    path.write_text(f"# public key: {identity.to_public()}\n{identity}\n")
    return path, str(identity.to_public())
