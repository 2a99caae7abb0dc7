"""Results of requests according to NumPy, and their comparison with the server's."""

import math
from dataclasses import dataclass
from typing import Any

import numpy as np
from cases import Case


@dataclass(frozen=True)
class Result:
    """Contents of a response. `values` and `counts` are flat, in the order in which they are sent."""

    shape: tuple[int, ...]
    values: np.ndarray
    counts: np.ndarray


def check(case: Case, actual: Result) -> None:
    """Raises an `AssertionError` unless the result has the bits of NumPy's, or is a float sum within its bound."""
    values, order = case.array.values, case.fields["order"]
    if "shape" not in case.fields:
        values = values.ravel(order)
    values = values[tuple(slice(*bounds) for bounds in case.fields.get("selection", []))]
    is_valid = ~is_missing(values, case.fields.get("missing", {}))
    axis = case.fields.get("axis", list(range(values.ndim)))
    axes = [axis] if isinstance(axis, int) else axis

    if case.operation == "select" or (not axes and case.operation != "count"):
        counts = np.array([is_valid.sum()]) if case.operation == "select" else is_valid.ravel(order).astype(np.int64)
        assert_identical(actual, Result(values.shape, values.ravel(order), counts))
        return

    shape = tuple(length for axis, length in enumerate(values.shape) if axis not in axes)
    rows, is_valid = as_rows(values, axes), as_rows(is_valid, axes)
    counts = is_valid.sum(axis=1)
    if case.operation == "count":
        expected = counts
    elif case.operation != "sum":
        expected = extremes(rows, is_valid, case.operation)
    elif rows.dtype.kind != "f":
        expected = rows.sum(axis=1, where=is_valid, dtype=rows.dtype)
    else:
        assert actual.shape == shape, f"shape: {actual.shape} instead of {shape}"
        expected = nearest_allowed_sums(np.where(is_valid, rows, 0), counts, actual.values)
    assert_identical(actual, Result(shape, expected, counts))


def is_missing(values: np.ndarray, missing: dict[str, Any]) -> np.ndarray:
    if not missing:
        return np.zeros(values.shape, bool)
    [(form, numbers)] = missing.items()
    numbers = np.array(numbers, values.dtype)
    match form:
        case "valid_min":
            return values < numbers
        case "valid_max":
            return values > numbers
        case "valid_range":
            return (values < numbers[0]) | (values > numbers[1])
    return np.isin(values, numbers)


def as_rows(values: np.ndarray, axes: list[int]) -> np.ndarray:
    """Returns a contiguous matrix with the inputs of each result element as a row."""
    kept = [axis for axis in range(values.ndim) if axis not in axes]
    lengths = [math.prod(values.shape[axis] for axis in group) for group in (kept, axes)]
    return np.ascontiguousarray(values.transpose(kept + axes)).reshape(lengths)


def extremes(rows: np.ndarray, is_valid: np.ndarray, operation: str) -> np.ndarray:
    """Returns minima or maxima. NumPy leaves the sign of a zero and the bits of a NaN open; the server does not."""
    is_min, is_float = operation == "min", rows.dtype.kind == "f"
    limits = np.finfo(rows.dtype) if is_float else np.iinfo(rows.dtype)
    without_inputs = limits.max if is_min else limits.min
    initial = math.copysign(math.inf, without_inputs) if is_float else without_inputs
    result = (np.min if is_min else np.max)(rows, axis=1, where=is_valid, initial=initial)
    if is_float:
        zero = -0.0 if is_min else 0.0
        has_that_zero = (is_valid & (rows == 0) & (np.signbit(rows) == is_min)).any(axis=1)
        result[(result == 0) & has_that_zero] = zero
        result[(result == 0) & ~has_that_zero] = -zero
        result[np.isnan(result)] = np.nan
    result[~is_valid.any(axis=1)] = without_inputs
    return result


def nearest_allowed_sums(rows: np.ndarray, counts: np.ndarray, actual: np.ndarray) -> np.ndarray:
    """Returns `actual` where it is within the bound of docs/reference/active-storage.md, and the true sum elsewhere."""
    assert np.finfo(np.longdouble).nmant >= 63, "the true sums need a type that is wider than float64"
    assert actual.shape == counts.shape, f"{len(actual)} sums instead of {len(counts)}"
    unit = 2.0**-53
    factor = counts if rows.dtype == np.float32 else 64 + counts.astype(float) ** 2 * unit
    with np.errstate(over="ignore", invalid="ignore"):
        # Pairwise, so that the error of these sums is below 64 units of longdouble.
        wide = rows.astype(np.longdouble)
        true, magnitude = wide.sum(axis=1), np.abs(wide).sum(axis=1)
        bound = np.where(np.isfinite(true), (factor * unit + 2.0**-58) * magnitude, 0)
        low, high = (true - bound).astype(rows.dtype), (true + bound).astype(rows.dtype)
        is_allowed = ((low <= actual) & (actual <= high)) | (np.isnan(true) & np.isnan(actual))
        return np.where(is_allowed, actual, true).astype(rows.dtype)


def assert_identical(actual: Result, expected: Result) -> None:
    assert actual.shape == expected.shape, f"shape: {actual.shape} instead of {expected.shape}"
    for name, got, wanted in (("values", actual.values, expected.values), ("counts", actual.counts, expected.counts)):
        assert got.dtype == wanted.dtype, f"{name}: {got.dtype} instead of {wanted.dtype}"
        assert got.shape == wanted.shape, f"{len(got)} {name} instead of {len(wanted)}"
        bits = f"u{got.itemsize}"
        wrong = np.flatnonzero(got.view(bits) != wanted.view(bits))[:5]
        assert not wrong.size, f"{name} at {wrong}: {got[wrong].tolist()} instead of {wanted[wrong].tolist()}"
