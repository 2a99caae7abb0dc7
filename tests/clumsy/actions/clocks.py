"""Long stops and wrong clocks."""

from owner import Owner, action
from play import Mistake
from waiting import wait_until

HOUR, DAY = 3600, 86_400
WRONG = "the clock is wrong"


@action(2, ["backup"], when=lambda owner: not owner.has_made(WRONG))
def stop_for_a_night(owner: Owner) -> None:
    with owner.stopped():
        owner.set_clock(owner.machine.clock.offset_seconds + owner.random.choice((12, 12, 60)) * HOUR)


@action(2, ["backup"], when=lambda owner: not owner.has_made(WRONG))
def boot_with_a_wrong_clock(owner: Owner) -> None:
    """The clock is corrected later, as by a time server that was out of reach."""
    right = owner.machine.clock.offset_seconds

    def correct() -> None:
        with owner.stopped(0.5):
            owner.set_clock(right)
        if owner.machine.is_running:
            wait_until(lambda: owner.client().request("HEAD").status != 403, "the server has the new time")

    with owner.stopped():
        owner.set_clock(right + owner.random.choice((-400 * DAY, -2 * HOUR, 2 * HOUR, 400 * DAY)))
        owner.mistakes.append(Mistake(WRONG, correct, ["backup"]))
