"""The seed of every random choice that a test makes."""
import os


def seed() -> int:
    """PHAROS_SEED, or 1: a run makes the same choices as the last one unless it is given another seed."""
    return int(os.environ.get("PHAROS_SEED") or 1)
