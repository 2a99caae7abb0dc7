"""Disks that sleep."""

from owner import Owner, action

SETTING = "CAIRN_SERVE_DISK_SLEEP"
# The server's minute without work, at the test's speed, and time for background work to end.
IDLE_SECONDS = 60


@action(1, when=lambda owner: not owner.mistakes)
def let_the_idle_disks_sleep(owner: Owner) -> None:
    """The setting is removed afterwards, because the other steps expect that a fault is noticed within seconds."""
    variables = owner.machine.server.variables
    with owner.stopped():
        owner.shell.record(f"export {SETTING}=1h")
        variables[SETTING] = "1h"
    owner.recover()
    owner.expect(lambda status: status.field("server", "rest"), "sleep", "the disks do not sleep", IDLE_SECONDS)
    if owner.random.random() < 0.5:
        owner.check("disks")
        owner.write()
    with owner.stopped():
        owner.shell.record(f"unset {SETTING}")
        del variables[SETTING]
