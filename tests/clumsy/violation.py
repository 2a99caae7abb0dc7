"""The failure of a sequence."""


class Violation(Exception):
    """Broken promise of Cairn. The summary of a run groups failures by `kind`."""

    def __init__(self, kind: str, message: str) -> None:
        super().__init__(message)
        self.kind = kind
