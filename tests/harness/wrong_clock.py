"""Gives processes another system clock, with libfaketime. Their monotonic clocks stay true."""

from pathlib import Path


class WrongClock:
    """Clock of the processes that have `variables`. It starts with the right time, and keeps its offset in `file`."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.set(0)

    def variables(self) -> dict[str, str]:
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        if library is None:
            raise SystemExit("libfaketime is missing: run `.ci/setup test`")
        return {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(self.file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def set(self, offset_seconds: int) -> None:
        """Running processes follow within two seconds."""
        self.offset_seconds = offset_seconds
        (draft := self.file.with_suffix(".new")).write_text(f"{offset_seconds:+}")
        draft.replace(self.file)
