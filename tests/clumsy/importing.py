"""The operator of an import from another Cairn, with its actions and claims."""

import json

from client import ACCESS_KEY, BUCKET, SECRET_KEY, Client
from machine import Machine
from play import AREAS, RECOVERY_SECONDS, Claim, Mistake, Repertoire
from remedies import has_findings
from shell import Shell
from sites import SiteOperator, persisting
from status import Status
from violation import Violation, expect_refusal

ACTIONS = Repertoire()
action = ACTIONS.add
TIMEOUT = f"--timeout={RECOVERY_SECONDS}s"
OLD_OBJECTS = 12


class Importer(SiteOperator):
    """Clients write to `source` until the switch, and then to `server`."""

    def __init__(self, seed: int, shell: Shell) -> None:
        super().__init__(seed, shell, ACTIONS, CLAIMS)
        self.source = self.new_site("source")
        self.server = self.new_site("server")
        self.server.server.variables |= {"IMPORT_ACCESS_KEY": ACCESS_KEY, "IMPORT_SECRET_KEY": SECRET_KEY}
        self.is_versioned = self.random.random() < 0.3
        self.is_switched = False
        self.is_finished = False
        # Keys whose only copy a client has replaced while the source was wrong. They may be reported as problems.
        self.incomparable: set[str] = set()

    def set_up(self) -> None:
        self.shell.heading("set up an import; `NAME:` runs a command on the machine NAME")
        self.source.start()
        self.create_bucket(self.source, self.is_versioned)
        self.write(6)
        # No step changes these, so a source that lacks them always causes a large removal.
        for number in range(OLD_OBJECTS):
            self.put(f"old-{number}", self.random.randbytes(self.random.choice((300, 20_000))))
        self.write_locked_versions(self.source)
        self.server.start()
        self.must(self.server, "import", "start", self.source.server.endpoint)
        self.recover()

    def play(self, steps: int, favored: str) -> None:
        super().play(steps, favored)
        self.shell.heading("finish the import")
        if not self.is_finished:
            self.finish()
        self.check(*AREAS)

    def client(self) -> Client:
        return (self.server if self.is_switched else self.source).client

    def status(self) -> Status:
        return self.server.status()

    def write(self, count: int = 2) -> None:
        if self.is_switched or not self.mistakes:
            super().write(count)
            self.touch(*AREAS)

    def put(self, key: str, content: bytes | None, storage_class: str = "STANDARD") -> None:
        if self.mistakes and not (self.is_versioned or self.has_object_lock):
            self.incomparable.add(key)
        super().put(key, content, storage_class)

    def recover(self) -> None:
        if not self.is_finished:
            self.settle()
        fault = "no mistake is left, but the import's findings stay"
        self.expect(lambda status: not has_findings(status), "recovery", fault, RECOVERY_SECONDS)

    def settle(self) -> None:
        """Copies all that the source has. The deletions of its clients are too few for a hold."""
        # A comparison that has corrected differences exits with 2.
        if self.server.admin("import", "compare", TIMEOUT).returncode:
            problems = {problem["key"] for problem in self.report()["problems"]}
            if not problems or problems - self.incomparable:
                self.must(self.server, "import", "compare", TIMEOUT)

    def report(self) -> dict:
        """Returns the result of the last comparison."""
        return self.job()["report"]

    def job(self) -> dict:
        result = self.server.cairn("admin", "import", "status", "--json", is_shown=False)
        return json.loads(result.stdout)["buckets"][0]

    def switch(self) -> None:
        self.must(self.server, "import", "switch")
        self.is_switched = True

    def finish(self) -> None:
        if not self.is_switched:
            self.switch()
        too_early = self.server.admin("import", "make-ordinary", BUCKET, "--force")
        fault = "a bucket is made an ordinary one while its import runs"
        expect_refusal(too_early, "still runs", "command", fault, exit_code=2)
        options = ["--accept-problems"] if self.incomparable else []
        self.must(self.server, "import", "finish", "--bytes", *options, TIMEOUT)
        self.is_finished = True
        self.source.kill()
        self.must(self.server, "import", "make-ordinary", BUCKET)

    def fill_as_stranger(self, site: Machine) -> None:
        """Gives a new server the bucket, which is empty or has one object of its own."""
        site.start()
        self.create_bucket(site, self.is_versioned)
        if self.random.random() < 0.5:
            self.shell.record(f"{site.name}: echo new | aws s3 cp - s3://{BUCKET}/stray")
            assert site.client.request("PUT", "stray", b"new").is_success
            self.allow_either("stray", b"new")

    def expect_hold(self) -> None:
        fault = "the source lacks all objects, but no removal is held"
        self.expect(lambda status: status.reports({"import-held"}), "unnoticed", fault)
        if (job := self.job())["is_ready_to_switch"]:
            raise Violation("ready", f"a bucket whose removal is held is called ready to switch: {job}")


def has_right_source(importer: Importer) -> bool:
    return not importer.is_finished and not importer.mistakes


@action(2, AREAS)
def restart_the_server(importer: Importer) -> None:
    importer.halt(importer.server)
    importer.server.start()


@action(1, AREAS, when=has_right_source)
def restart_the_source(importer: Importer) -> None:
    importer.halt(importer.source)
    importer.source.start()


@action(2, AREAS, when=lambda importer: has_right_source(importer) and not importer.is_switched)
def switch_the_clients(importer: Importer) -> None:
    importer.switch()


@action(4, AREAS, when=has_right_source)
def start_the_source_without_its_disk(importer: Importer) -> None:
    """A script creates the bucket again. Later the disk is found, or it is lost for good."""
    source = importer.source
    shelf = importer.shell.directory / "shelf"
    importer.settle()
    importer.halt(source)
    importer.shell.run(f"mv {source.root} {shelf}; mkdir -p {source.root}/home")
    importer.fill_as_stranger(source)
    importer.expect_hold()

    def find_the_disk() -> None:
        source.kill()
        importer.shell.run(f"rm -r {source.root}; mv {shelf} {source.root}")
        source.start()

    def give_up_the_disk() -> None:
        importer.must(importer.server, "import", "refuse-removal", BUCKET)
        importer.finish()

    undo = find_the_disk if importer.random.random() < 0.75 else give_up_the_disk
    importer.mistakes.append(Mistake("the source is empty", undo))


@action(3, AREAS, when=has_right_source)
def mistype_the_source(importer: Importer) -> None:
    """The new address is that of another server, with the same keys and a bucket of the same name."""
    server = importer.server
    stranger = importer.new_site(f"stranger{len(importer.machines)}")
    importer.settle()
    importer.fill_as_stranger(stranger)
    result = server.admin("import", "start", stranger.server.endpoint)
    expect_refusal(
        result, "--change-url", "guess", "the import has taken another URL without --change-url", exit_code=2
    )
    importer.must(server, "import", "start", stranger.server.endpoint, "--change-url")
    importer.expect_hold()

    def correct() -> None:
        importer.must(server, "import", "start", importer.source.server.endpoint, "--change-url")
        stranger.kill()

    importer.mistakes.append(Mistake("the source is another server", correct))


@action(2, AREAS, when=lambda importer: has_right_source(importer) and "locked-0" in importer.locked)
def delete_a_locked_version_at_the_source(importer: Importer) -> None:
    """Lifts the legal hold there first. The copy must keep its own."""
    version = f"versionId={importer.locked['locked-0'][0]}"
    client = importer.source.client
    importer.shell.comment("the source lifts the legal hold of locked-0, and deletes that version")
    client.request("PUT", "locked-0", b"<LegalHold><Status>OFF</Status></LegalHold>", "legal-hold")
    importer.settle()
    if importer.is_switched:
        # A client's attempt to delete the copy has taken the key over, so both sides may count as changed.
        importer.incomparable.add("locked-0")
    client.request("DELETE", "locked-0", subresource=version)
    importer.settle()
    report = importer.report()
    if not report["kept"] and "locked-0" not in (problem["key"] for problem in report["problems"]):
        raise Violation("locked", f"the report does not name the version that was kept: {report}")


def read_state(importer: Importer, status: Status) -> str | None:
    if importer.mistakes:
        return "no copy is lost to a wrong source"
    return "the server has all objects" if status.is_healthy else None


def compare_objects(importer: Importer, _promise: str) -> str | None:
    """All objects had arrived before a mistake was made, so no later pass may be awaited then."""

    def find_fault() -> str | None:
        difference = importer.model.compare(importer.server.client)
        if difference and importer.mistakes and not difference.is_unavailable:
            raise Violation("imported", f"{difference.description}\nstatus: {importer.status()}")
        return difference and difference.description

    return persisting(find_fault)


def read_readiness(importer: Importer, _status: Status) -> str | None:
    is_open = has_right_source(importer) and not importer.is_switched
    return "the bucket is ready to switch" if is_open and importer.job()["is_ready_to_switch"] else None


def count_copies(importer: Importer, _promise: str) -> str | None:
    """Clients would read from the source, so only the counts show that the objects of the set-up have arrived.

    The bucket's count is exact. That of the import omits the copies of a step that a command or a crash has ended.
    """
    job = importer.job()
    [bucket] = json.loads(importer.server.cairn("admin", "bucket", "list", "--json", is_shown=False).stdout)
    if bucket["objects"] < OLD_OBJECTS or job["last"]["problem_count"]:
        return f"the copy has not caught up with {bucket['objects']} objects: {job}"
    return None


def find_lost_lock(importer: Importer, _has_locks: bool) -> str | None:
    return importer.find_lost_lock(importer.server)


CLAIMS = [
    Claim("imported", read_state, compare_objects, AREAS),
    Claim("ready", read_readiness, count_copies, AREAS),
    Claim("locked", lambda importer, _: bool(importer.locked) or None, find_lost_lock, AREAS),
]
