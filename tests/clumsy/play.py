"""The rules of a sequence, for all kinds of operators: steps, open mistakes, and claims."""

import random
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from client import BUCKET, Client
from key_model import KeyModel
from shell import Shell
from status import Status
from violation import Violation

# Time that Cairn has after a step to withdraw a claim, or to make it true again.
NOTICE_SECONDS = 20
# Time that a store has to become whole once no mistake is left.
RECOVERY_SECONDS = 90
# Time for which a rotation is awaited while other mistakes may hold it up.
ROTATION_SECONDS = 20
# Number of master keys in a file that leaves room for two more rotations.
MASTER_KEYS_MAX = 14
POLL_INTERVAL_SECONDS = 0.3
KEYS = [f"file-{number}" for number in range(12)]
# Within the metadata, a narrow blob, and a blob on all disks.
SIZES = (300, 9_000, 20_000, 40_000, 70_000, 1_100_000)
AREAS = ("disks", "keys", "backup")


@dataclass(frozen=True)
class Action:
    """Kind of step. `touches` names the `AREAS` that it may change."""

    perform: Callable[[Any], None]
    weight: float
    touches: Sequence[str]
    is_possible: Callable[[Any], object]


class Repertoire(list[Action]):
    def add(self, weight: float, touches: Sequence[str] = (), when: Callable[[Any], object] = lambda _: True):
        """Returns a decorator that adds a function as an action, which is drawn only if `when` is true."""

        def register(perform: Callable[[Any], None]) -> Callable[[Any], None]:
            self.append(Action(perform, weight, touches, when))
            return perform

        return register


@dataclass(frozen=True)
class Claim:
    """Promise of the status. It is cashed again when its value changes, or a step touches an area in `depends_on`."""

    kind: str
    # Returns the promised value, or None if the status promises nothing or reports why it would not hold.
    read: Callable[[Any, Status], Any]
    # Tests a promised value. Returns what is wrong, or None.
    cash: Callable[[Any, Any], str | None]
    depends_on: Sequence[str]


@dataclass(frozen=True)
class Mistake:
    """Mistake that lasts while other steps go on."""

    name: str
    undo: Callable[[], None]
    touches: Sequence[str] = AREAS


class Operator(ABC):
    """Person who plays one sequence."""

    def __init__(self, seed: int, shell: Shell, actions: Repertoire, claims: Sequence[Claim]) -> None:
        self.seed, self.shell, self.actions, self.claims = seed, shell, actions, claims
        self.random = random.Random(seed)
        self.model = KeyModel()
        self.mistakes: list[Mistake] = []
        # Promises that have held, by the kind of their claim.
        self.cashed: dict[str, object] = {}
        # Numbers of steps and of cashed claims, by name.
        self.counts: Counter[str] = Counter()

    @abstractmethod
    def set_up(self) -> None:
        """Draws a store, and starts it."""

    @abstractmethod
    def close(self) -> None:
        """Ends all processes."""

    @abstractmethod
    def status(self) -> Status: ...

    @abstractmethod
    def client(self) -> Client: ...

    @abstractmethod
    def recover(self) -> None:
        """Follows the status until the store is whole. No mistake is open."""

    def pass_time(self, share: float) -> None:
        """Runs before each step and at the end. `share` is the part of the sequence that is over after the step."""

    def play(self, steps: int, favored: str) -> None:
        """Plays a sequence. Actions that have `favored` in their name are drawn much more often than others."""
        self.set_up()
        for number in range(1, steps + 1):
            self.pass_time(number / (steps + 1))
            # A step's draws do not depend on how many the earlier ones have made.
            self.random.seed(f"{self.seed} {number}")
            if self.random.random() < 1 - 0.6 ** len(self.mistakes):
                self.mend(self.random.choice(self.mistakes))
            else:
                self.perform(self.draw_action(number, favored))
            self.check()
        while self.mistakes:
            self.mend(self.mistakes[-1])
        self.pass_time(1)
        self.shell.heading("the end")
        self.write()
        self.check(*AREAS)

    def draw_action(self, number: int, favored: str) -> Action:
        """Lets the actions race, each with its own dice. So a new action changes only the steps that it wins."""

        def finish_time(action: Action) -> float:
            name = action.perform.__name__
            weight = action.weight * (30 if favored in name else 1)
            return random.Random(f"{self.seed} {number} {name}").expovariate(weight)

        return min((action for action in self.actions if action.is_possible(self)), key=finish_time)

    def perform(self, action: Action) -> None:
        name = action.perform.__name__.replace("_", " ")
        self.shell.heading(name)
        self.counts[f"step: {name}"] += 1
        self.write()
        self.touch(*action.touches)
        action.perform(self)
        self.touch(*action.touches)
        if not self.mistakes:
            self.recover()

    def mend(self, mistake: Mistake) -> None:
        self.shell.heading(f"mend: {mistake.name}")
        self.write()
        self.undo(mistake)
        if not self.mistakes:
            self.recover()

    def undo(self, mistake: Mistake) -> None:
        self.mistakes.remove(mistake)
        mistake.undo()
        self.touch(*mistake.touches)

    def has_made(self, *names: str) -> bool:
        return any(mistake.name in names for mistake in self.mistakes)

    def write(self, count: int = 2) -> None:
        """Writes, overwrites and deletes objects. A failed write may or may not have taken effect."""
        for _ in range(count):
            key, size = self.random.choice(KEYS), self.random.choice(SIZES)
            self.put(key, None if self.random.random() < 0.2 else self.random.randbytes(size))

    def put(self, key: str, content: bytes | None, storage_class: str = "STANDARD") -> None:
        response = self.model.write(self.client(), key, content, {"x-amz-storage-class": storage_class})
        if content is None:
            self.shell.record(f"aws s3 rm s3://{BUCKET}/{key}")
        else:
            option = "" if storage_class == "STANDARD" else f" --storage-class {storage_class}"
            self.shell.record(f"head -c {len(content)} /dev/urandom | aws s3 cp - s3://{BUCKET}/{key}{option}")
        if not response.is_success:
            self.shell.comment(f"failed: {response}")

    def touch(self, *areas: str) -> None:
        for claim in self.claims:
            if set(areas) & set(claim.depends_on):
                self.cashed.pop(claim.kind, None)

    def check(self, *touched: str) -> None:
        """Cashes the claims of the status."""
        self.touch(*touched)
        deadline = time.monotonic() + NOTICE_SECONDS
        status = self.status()
        for claim in self.claims:
            status = self.cash(claim, status, deadline)

    def check_claim(self, claim: Claim) -> None:
        """Cashes one claim in the middle of a step, before the operator's remedies end it."""
        self.cashed.pop(claim.kind, None)
        self.cash(claim, self.status(), time.monotonic() + NOTICE_SECONDS)

    def cash(self, claim: Claim, status: Status, deadline: float) -> Status:
        """Fails if the claim is false, and is still made and false after the deadline. Returns the newest status."""
        while (promise := claim.read(self, status)) is not None and promise != self.cashed.get(claim.kind):
            is_last_chance = time.monotonic() > deadline
            with self.shell.kept_on_failure():
                self.shell.heading(f"cash the claim '{claim.kind}': {promise}")
                self.counts[f"claim: {claim.kind}"] += 1
                fault = claim.cash(self, promise)
                if fault and is_last_chance and claim.read(self, status := self.status()) == promise:
                    raise Violation(claim.kind, f"{fault}\nstatus: {status}")
            if not fault:
                self.cashed[claim.kind] = promise
                break
            self.counts[f"claim that was false at first: {claim.kind}"] += 1
            while claim.read(self, status := self.status()) == promise and time.monotonic() <= deadline:
                time.sleep(POLL_INTERVAL_SECONDS)
        return status

    def watch(self, condition: Callable[[Status], object], seconds: float = NOTICE_SECONDS) -> bool:
        """Returns whether the status fulfils a condition in time."""
        deadline = time.monotonic() + seconds
        while not condition(self.status()):
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_INTERVAL_SECONDS)
        return True

    def expect(self, condition: Callable[[Status], object], kind: str, fault: str, seconds: float = NOTICE_SECONDS):
        """Fails with `kind` and `fault` unless the status fulfils a condition in time."""
        if not self.watch(condition, seconds):
            raise Violation(kind, f"{fault}\nstatus: {self.status()}")
