"""Steps the wall clock of chosen programs, as a time service would, with libfaketime."""
import glob
import pathlib

HOUR = 3600


class WallClock:
    """Programs that are started with `env` read it. Their monotonic clocks stay as they are."""

    def __init__(self, path, seconds=0):
        self.path = pathlib.Path(path)
        self.set(seconds)
        library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        self.env = {"LD_PRELOAD": library, "FAKETIME_TIMESTAMP_FILE": str(self.path), "FAKETIME_CACHE_DURATION": "1",
                    "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}

    def set(self, seconds):
        """Puts it so far ahead of the true time. Programs notice within two seconds."""
        self.path.with_suffix(".new").write_text(f"{seconds:+}")
        self.path.with_suffix(".new").rename(self.path)
