"""Random requests for an array."""

from dataclasses import dataclass
from typing import Any

import numpy as np
from arrays import Array, pick
from numpy.random import Generator

OPERATIONS = ("count", "min", "max", "sum", "select")
MISSING_FORMS = ("missing_value", "missing_values", "valid_min", "valid_max", "valid_range")


@dataclass(frozen=True)
class Case:
    """Request without the URL of its object."""

    array: Array
    operation: str
    fields: dict[str, Any]

    def __str__(self) -> str:
        return f"{self.operation} of {self.array.key}: {self.fields}"


def whole(array: Array, operation: str) -> Case:
    """Returns the request for all elements of an array."""
    return Case(array, operation, array.fields)


def draw_case(rng: Generator, array: Array, operation: str) -> Case:
    fields, shape = dict(array.fields), array.values.shape
    if rng.random() < 0.1:
        del fields["shape"]
    else:
        if rng.random() < 0.6:
            fields["selection"] = [draw_slice(rng, length) for length in shape]
        if rng.random() < 0.6:
            axes = [axis for axis in range(len(shape)) if rng.random() < 0.6]
            fields["axis"] = axes[0] if len(axes) == 1 and rng.random() < 0.5 else axes
    if rng.random() < 0.6:
        fields["missing"] = draw_missing(rng, array.values)
    if fields["offset"] + fields["size"] == len(array.body) and rng.random() < 0.5:
        del fields["size"]
    for option in ("option_shape_as_bytes", "option_count_as_bytes"):
        if rng.random() < 0.5:
            fields[option] = True
    return Case(array, operation, fields)


def draw_slice(rng: Generator, length: int) -> list[int]:
    """Returns `[start, end, stride]`. Few slices are empty, because a single one empties the whole selection."""
    stride = pick(rng, (1, 1, 1, 2, 3, int(rng.integers(1, length + 2)))) * pick(rng, (1, 1, -1))
    chance = rng.random()
    if chance < 0.05:
        return [*rng.integers(-2 * length, 2 * length + 1, 2).tolist(), stride]
    if chance < 0.35:
        return [-(2**63), 2**63 - 1, stride] if stride > 0 else [2**63 - 1, -(2**63), stride]
    low, high = sorted(rng.integers(length, size=2).tolist())
    if stride > 0:
        return [low - pick(rng, (0, length)), high + 1, stride]
    return [high - pick(rng, (0, length)), low - 1 - length, stride]


def draw_missing(rng: Generator, values: np.ndarray) -> dict[str, Any]:
    """Returns a description of missing data whose numbers occur in the array."""
    samples = values[tuple(rng.integers(length, size=12) for length in values.shape)]
    numbers = samples[np.isfinite(samples)].tolist() or [0]
    form = pick(rng, MISSING_FORMS)
    if form == "missing_values":
        return {form: numbers[: pick(rng, (0, 1, 2, 3, 12))]}
    if form == "valid_range":
        low, high = min(numbers[:3]), max(numbers[:3])
        return {form: [low, high] if low < high else [0, 1]}
    return {form: numbers[0]}
