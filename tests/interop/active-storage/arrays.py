"""Random arrays, and the objects that store them."""

import gzip
import math
import zlib
from dataclasses import dataclass
from typing import Any

import blosc2
import numpy as np
from numpy.random import Generator

DTYPES = ("int32", "int64", "uint32", "uint64", "float32", "float64")
INTEGER_CONTENTS = ("few", "wide")
FLOAT_CONTENTS = ("few", "wide", "zeros", "infinite", "nan", "huge")
BLOSC_CODECS = (blosc2.Codec.BLOSCLZ, blosc2.Codec.LZ4, blosc2.Codec.ZLIB, blosc2.Codec.ZSTD)
BLOSC_FILTERS = (blosc2.Filter.NOFILTER, blosc2.Filter.SHUFFLE, blosc2.Filter.BITSHUFFLE)


@dataclass(frozen=True)
class Kind:
    """Properties of an array that are not left to chance."""

    dtype: str
    contents: str
    len_bytes: int
    compression: str | None = None
    is_shuffled: bool = False


@dataclass(frozen=True)
class Array:
    """Array within an object."""

    key: str
    body: bytes
    # In native byte order, with the shape of the request.
    values: np.ndarray
    # Fields of a request that describe the array.
    fields: dict[str, Any]

    @property
    def is_plain(self) -> bool:
        return "compression" not in self.fields and "filters" not in self.fields


def pick(rng: Generator, choices: Any) -> Any:
    """Returns an item of a sequence, without the conversion to an array of `Generator.choice`."""
    return choices[rng.integers(len(choices))]


def contents_of(dtype: str) -> tuple[str, ...]:
    return FLOAT_CONTENTS if dtype.startswith("float") else INTEGER_CONTENTS


def draw_array(rng: Generator, key: str, kind: Kind) -> Array:
    """Returns an array of about `kind.len_bytes`, usually at an unaligned offset and followed by other bytes."""
    dtype = np.dtype(kind.dtype)
    shape = draw_shape(rng, max(1, kind.len_bytes // dtype.itemsize))
    order, byte_order = pick(rng, "CF"), pick(rng, ("little", "big"))
    elements = draw_elements(rng, dtype, kind.contents, math.prod(shape))
    stored = elements.astype(dtype.newbyteorder(byte_order)).tobytes()
    fields: dict[str, Any] = {"dtype": kind.dtype, "byte_order": byte_order, "shape": shape, "order": order}
    if kind.is_shuffled:
        sizes = pick(rng, ([dtype.itemsize], [dtype.itemsize], [2], [4, 2]))
        fields["filters"] = [{"id": pick(rng, ("shuffle", "shuffle_simd")), "element_size": size} for size in sizes]
        for size in sizes:
            stored = np.frombuffer(stored, np.uint8).reshape(-1, size).T.tobytes()
    if kind.compression:
        fields["compression"] = {"id": kind.compression}
        stored = compress(rng, stored, kind.compression, dtype.itemsize)
    before, after = (rng.bytes(pick(rng, (0, 1, 1, 1)) * int(rng.integers(1, 90))) for _ in range(2))
    fields |= {"offset": len(before), "size": len(stored)}
    return Array(key, before + stored + after, elements.reshape(shape, order=order), fields)


def draw_shape(rng: Generator, count: int) -> list[int]:
    """Returns one to five dimensions with at most `count` elements, and at least half as many."""
    shape = []
    for remaining in range(int(rng.integers(1, 6)), 1, -1):
        shape.append(int(rng.integers(1, min(count, int(2 * count ** (1 / remaining))) + 1)))
        count //= shape[-1]
    return rng.permutation([*shape, count]).tolist()


def draw_elements(rng: Generator, dtype: np.dtype, contents: str, count: int) -> np.ndarray:
    if contents == "few":
        # Repeated values, so that a missing value matches many elements.
        return rng.integers(0 if dtype.kind == "u" else -4, 5, count).astype(dtype)
    if dtype.kind != "f":
        limits = np.iinfo(dtype)
        elements = rng.integers(limits.min, limits.max, count, dtype, endpoint=True)
        return sprinkle(rng, elements, [limits.min, limits.max])
    if contents == "zeros":
        # The minimum or the maximum is a zero, of either sign.
        return rng.choice(np.array([0.0, -0.0, pick(rng, (1, -1)) * np.finfo(dtype).smallest_subnormal], dtype), count)
    if contents == "huge":
        # Sums overflow. With both signs, the order of the additions would decide whether they do.
        return (rng.uniform(0.1, 1, count) * np.finfo(dtype).max * pick(rng, (1, -1))).astype(dtype)
    elements = (rng.standard_normal(count) * 10.0 ** rng.integers(-6, 7, count)).astype(dtype)
    if contents == "infinite":
        return sprinkle(rng, elements, pick(rng, ([np.inf], [-np.inf], [np.inf, -np.inf])))
    return sprinkle(rng, elements, [np.nan, -np.nan, np.inf] if contents == "nan" else [])


def sprinkle(rng: Generator, elements: np.ndarray, values: list[Any]) -> np.ndarray:
    """Overwrites a few elements with each value, so that some results contain the value and others do not."""
    for value in values:
        elements[rng.integers(len(elements), size=3)] = value
    return elements


def compress(rng: Generator, data: bytes, compression: str, element_size: int) -> bytes:
    if compression == "gzip":
        return gzip.compress(data, 1, mtime=0)
    if compression == "zlib":
        return zlib.compress(data, 1)
    options = {"codec": pick(rng, BLOSC_CODECS), "filters": [pick(rng, BLOSC_FILTERS)], "filters_meta": [0]}
    return blosc2.compress2(data, typesize=element_size, clevel=1, nthreads=1, **options)
