"""The part that imports and replication have in common: small servers with the same bucket, and locked versions."""

import time
from collections.abc import Callable, Sequence

from client import BUCKET
from key_model import Write, read
from machine import Configuration, Machine
from play import NOTICE_SECONDS, POLL_INTERVAL_SECONDS, Claim, Operator, Repertoire
from shell import Shell, last_lines
from violation import Violation

LOCKS = (
    {"x-amz-object-lock-legal-hold": "ON"},
    {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "2099-01-01T00:00:00Z"},
)


class SiteOperator(Operator):
    """Operator of several servers, each with one disk."""

    def __init__(self, seed: int, shell: Shell, actions: Repertoire, claims: Sequence[Claim]) -> None:
        super().__init__(seed, shell, actions, claims)
        self.machines: list[Machine] = []
        self.has_object_lock = self.random.random() < 0.6
        # Ids and contents of the locked versions, by key.
        self.locked: dict[str, tuple[str, bytes]] = {}

    def close(self) -> None:
        for machine in self.machines:
            if machine.is_running:
                machine.server.kill()

    def new_site(self, name: str) -> Machine:
        root = self.shell.directory / name
        self.machines.append(Machine(self.shell, name, root, root, Configuration([root / "disk"])))
        return self.machines[-1]

    def halt(self, site: Machine) -> None:
        self.random.choice((site.stop, site.kill))()

    def must(self, site: Machine, *arguments: object) -> None:
        """Runs an admin command that has no reason to fail."""
        if (result := site.admin(*arguments)).returncode:
            output = last_lines(result.stdout + result.stderr, 8)
            raise Violation("command", f"`cairn admin {arguments[0]}` fails: {output}\nstatus: {site.status()}")

    def create_bucket(self, site: Machine, is_versioned: bool) -> None:
        options = ["--lock"] * self.has_object_lock + ["--versioning"] * is_versioned
        self.must(site, "bucket", "create", BUCKET, *options)

    def write_locked_versions(self, site: Machine) -> None:
        for number, lock in enumerate(LOCKS if self.has_object_lock else ()):
            key = f"locked-{number}"
            content = self.random.randbytes(30_000)
            self.shell.comment(f"{site.name} gets {key}, with {lock}")
            response = self.model.write(site.client, key, content, lock)
            assert response.is_success, response
            self.locked[key] = (response.version, content)

    def allow_either(self, key: str, content: bytes | None) -> None:
        """Records a change that a server may or may not follow."""
        self.model.writes.setdefault(key, []).append(Write(content))

    def find_lost_lock(self, site: Machine) -> str | None:
        """Returns a description of a locked version that a site has lost, or would delete."""
        for key, (version, content) in self.locked.items():
            response = read(site.client, key, f"versionId={version}")
            if response.content != content:
                return f"{site.name} has lost the locked version of {key}: {response}"
            if site.client.request("DELETE", key, subresource=f"versionId={version}").is_success:
                raise Violation("locked", f"{site.name} has deleted the locked version of {key}")
        return None


def persisting(find_fault: Callable[[], str | None]) -> str | None:
    """Returns a fault that background work does not end in time."""
    deadline = time.monotonic() + NOTICE_SECONDS
    while (fault := find_fault()) and time.monotonic() < deadline:
        time.sleep(POLL_INTERVAL_SECONDS)
    return fault
