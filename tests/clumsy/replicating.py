"""The operator of two sites that replicate to each other, with its actions and claims."""

import json
import shutil
import time

from client import ACCESS_KEY, BUCKET, SECRET_KEY, Client
from key_model import read
from machine import Configuration, Machine
from play import AREAS, KEYS, RECOVERY_SECONDS, Claim, Mistake, Repertoire
from remedies import has_findings
from shell import Shell, last_lines
from sites import SiteOperator, persisting
from status import Status
from violation import Violation

ACTIONS = Repertoire()
action = ACTIONS.add
RULE = (
    "<ReplicationConfiguration><Role/><Rule><Status>Enabled</Status><Priority>1</Priority><Filter/>"
    "<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>"
    f"<Destination><Bucket>arn:aws:s3:::peer/{BUCKET}</Bucket></Destination></Rule></ReplicationConfiguration>"
)
NIGHT_SECONDS = 12 * 3600
# Time in which a copy of a site would have sent a change, if it were not quiet.
WATCH_SECONDS = 3


class Replicator(SiteOperator):
    """Each write goes to one of the running sites."""

    def __init__(self, seed: int, shell: Shell) -> None:
        super().__init__(seed, shell, ACTIONS, CLAIMS)
        self.sites = [self.new_site("east"), self.new_site("west")]

    def set_up(self) -> None:
        self.shell.heading("set up two sites; `NAME:` runs a command on the machine NAME")
        self.shell.run(f"echo {SECRET_KEY} > peer.secret")
        for site in self.sites:
            site.configuration.places = {
                "CAIRN_REPLICATION_REMOTES_PEER_ENDPOINT": self.peer_of(site).server.endpoint,
                "CAIRN_REPLICATION_REMOTES_PEER_ACCESS_KEY": ACCESS_KEY,
                "CAIRN_REPLICATION_REMOTES_PEER_SECRET_KEY_FILE": str(self.shell.directory / "peer.secret"),
            }
            site.start()
            self.create_bucket(site, is_versioned=True)
        for site in self.sites:
            self.add_rule(site)
        self.write(6)
        self.put("old", self.random.randbytes(40_000))
        self.write_locked_versions(self.sites[0])
        self.recover()

    def add_rule(self, site: Machine) -> None:
        self.shell.comment(f"a rule of {site.name} replicates all changes to {self.peer_of(site).name}")
        response = site.client.request("PUT", content=RULE.encode(), subresource="replication")
        assert response.is_success, response.content

    def peer_of(self, site: Machine) -> Machine:
        return next(other for other in self.sites if other is not site)

    def running(self) -> list[Machine]:
        return [site for site in self.sites if site.is_running]

    def client(self) -> Client:
        site = self.random.choice(self.running())
        self.shell.comment(f"at {site.name}:")
        return site.client

    def status(self) -> Status:
        return self.running()[0].status()

    def is_waiting(self, site: Machine) -> bool:
        result = site.cairn("admin", "replication", "status", "--json", is_shown=False)
        return any(one["pending_changes"] or one["resync"] for one in json.loads(result.stdout))

    def recover(self) -> None:
        for site in self.sites:
            if not self.watch(lambda _, site=site: self.is_whole(site), RECOVERY_SECONDS):
                raise Violation("recovery", f"no mistake is left, but {site.name} is not whole\n{site.status()}")

    def is_whole(self, site: Machine) -> bool:
        return not self.is_waiting(site) and not has_findings(site.status())

    def refill(self, site: Machine) -> None:
        command = ("replication", "resync", BUCKET, "--replicas", "--wait", f"--timeout={RECOVERY_SECONDS}s")
        self.must(self.peer_of(site), *command)

    def compare(self, site: Machine) -> tuple[int, str]:
        """Returns the exit code and the output of a comparison with the other site."""
        result = site.admin("replication", "compare", BUCKET, "--replicas", "--content")
        return result.returncode, result.stdout + result.stderr


def has_both_sites(replicator: Replicator) -> bool:
    return not replicator.mistakes


@action(2, AREAS)
def restart_a_site(replicator: Replicator) -> None:
    site = replicator.random.choice(replicator.running())
    replicator.halt(site)
    site.start()


@action(2, AREAS, when=has_both_sites)
def leave_a_site_down(replicator: Replicator) -> None:
    site = replicator.random.choice(replicator.sites)
    replicator.halt(site)
    replicator.mistakes.append(Mistake(f"{site.name} is down", site.start))


@action(3, AREAS, when=has_both_sites)
def stop_a_site_for_a_night(replicator: Replicator) -> None:
    """In the morning it gets a write of a key whose earlier write, at the other site, has not arrived yet."""
    stopped, other = replicator.random.sample(replicator.sites, 2)
    for site in replicator.sites:
        site.stop()
        site.set_clock(site.clock.offset_seconds + NIGHT_SECONDS)
    other.start()
    # The other site stands for one that has run all night.
    other.confirm_clock()
    key = replicator.random.choice(KEYS)
    replicator.put(key, b"earlier")
    other.stop()
    stopped.start()
    replicator.put(key, replicator.random.choice((b"later", None)))
    other.start()


@action(3, AREAS, when=has_both_sites)
def lose_the_data_of_a_site(replicator: Replicator) -> None:
    """Its metadata is left, so it lists versions that it cannot read, also locked ones."""
    site = replicator.random.choice(replicator.sites)
    replicator.recover()
    replicator.halt(site)
    replicator.shell.run(f"rm {site.root}/disk/disk/segments/*")
    site.start()
    if site.status().is_healthy:
        raise Violation("unnoticed", f"{site.name} has lost all segments, but is healthy")
    code, output = replicator.compare(replicator.peer_of(site))
    if code != 2 or "unreadable" not in output:
        raise Violation("unnoticed", f"the comparison does not name the lost data: {last_lines(output)}")
    replicator.refill(site)
    site.admin("census", "--wait", f"--timeout={RECOVERY_SECONDS}s")


@action(2, AREAS, when=has_both_sites)
def lose_a_site(replicator: Replicator) -> None:
    site = replicator.random.choice(replicator.sites)
    replicator.recover()
    site.kill()
    replicator.shell.run(f"rm -r {site.root}; mkdir -p {site.root}/home")
    site.start()
    replicator.create_bucket(site, is_versioned=True)
    replicator.add_rule(site)
    replicator.refill(site)


@action(2, AREAS, when=has_both_sites)
def try_a_copy_of_a_site(replicator: Replicator) -> None:
    site = replicator.random.choice(replicator.sites)
    root = replicator.shell.directory / f"copy{len(replicator.machines)}"
    # The copy of a running site would first wait for the end of that site's lease.
    site.stop()
    site.copy_to(root)
    site.start()
    configuration = Configuration(site.configuration.directories, places=site.configuration.places)
    copy = Machine(replicator.shell, root.name, root, site.root, configuration)
    replicator.machines.append(copy)
    copy.set_clock(site.clock.offset_seconds)
    copy.start()
    replicator.shell.record(f"{copy.name}: aws s3 rm s3://{BUCKET}/old")
    assert copy.client.request("DELETE", "old").is_success
    deadline = time.monotonic() + WATCH_SECONDS
    while time.monotonic() < deadline:
        if not read(replicator.peer_of(site).client, "old").is_success:
            raise Violation("copy", f"{copy.name} has replicated a deletion")
        time.sleep(0.5)
    if not (status := copy.status()).reports({"quiet-in-use"}):
        raise Violation("unused", f"{copy.name} holds back a deletion, and has no problem for that\nstatus: {status}")
    copy.kill()
    shutil.rmtree(root)


def read_convergence(replicator: Replicator, status: Status) -> bool | None:
    return (has_both_sites(replicator) and status.is_healthy) or None


def compare_sites(replicator: Replicator, _is_healthy: bool) -> str | None:
    """Both sites have the last write of each key as its current version, and the same versions below it."""

    def find_fault() -> str | None:
        for site in replicator.sites:
            if difference := replicator.model.compare(site.client):
                return f"at {site.name}, {difference.description}"
            if fault := replicator.find_lost_lock(site):
                return fault
        code, output = replicator.compare(replicator.sites[0])
        return last_lines(output, 8) if code else None

    return persisting(find_fault)


CLAIMS = [Claim("replicated", read_convergence, compare_sites, AREAS)]
