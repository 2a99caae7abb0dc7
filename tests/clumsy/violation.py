"""The failure of a sequence."""

from subprocess import CompletedProcess

from shell import last_lines


class Violation(Exception):
    """Broken promise of Cairn. The summary of a run groups failures by `kind`."""

    def __init__(self, kind: str, message: str) -> None:
        super().__init__(message)
        self.kind = kind


def expect_refusal(result: CompletedProcess[str], reason: str, kind: str, fault: str, exit_code: int = 1) -> None:
    """Fails with `kind` and `fault` if a command has succeeded. It must refuse, with `reason` in its message."""
    if result.returncode == 0:
        raise Violation(kind, fault)
    output = result.stdout + result.stderr
    if result.returncode != exit_code or reason not in output:
        expected = f"exit {exit_code} with '{reason}'"
        raise Violation("command", f"exit {result.returncode} instead of {expected}: {last_lines(output, 8)}")
