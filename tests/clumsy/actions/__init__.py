"""The steps of the operator of a single server. Importing a module adds its actions to `owner.ACTIONS`."""

from actions import (
    backups,
    buckets,
    clocks,
    copies,
    disks,
    emergencies,
    files,
    growth,
    keys,
    mounts,
    moves,
    sleep,
    tiers,
)

__all__ = [
    "backups",
    "buckets",
    "clocks",
    "copies",
    "disks",
    "emergencies",
    "files",
    "growth",
    "keys",
    "mounts",
    "moves",
    "sleep",
    "tiers",
]
