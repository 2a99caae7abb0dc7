"""Writes the Blosc chunks in `chunks/` with the C libraries. Needs blosc2, numcodecs, h5py and hdf5plugin.

Each file is named KIND-LENGTH-DESCRIPTION.blosc. KIND and LENGTH determine the decoded bytes, which `blosc.rs`
computes again.
"""

import io
from pathlib import Path

import blosc2
import h5py
import hdf5plugin
import numcodecs
import numpy as np
from blosc2 import Codec, Filter, SplitMode

CHUNKS = Path(__file__).parent / "chunks"


def content(kind: str, length: int) -> bytes:
    index = np.arange(length // 4, dtype="<u4")
    values = {
        # Bytes that vary quickly, vary slowly, are constant, and are zero.
        "ramp": 0x070000 + index % 97 * 5 + index // 300 * 256,
        # A period of 10,000 bytes, which needs the long distances of BloscLZ.
        "far": np.where(index % 2500 < 40, index % 2500 * 0x01030507, 0),
        "zero": index * 0,
        "nan": index * 0 + 0x7FC00000,
        "seven": index * 0 + 7,
    }
    return values[kind].astype("<u4").tobytes()


def write(name: str, chunk: bytes, kind: str = "ramp", length: int = 5004) -> None:
    (CHUNKS / f"{kind}-{length}-{name}.blosc").write_bytes(chunk)


def write_blosc2(name: str, kind: str = "ramp", length: int = 5004, **options: object) -> None:
    defaults = {"typesize": 4, "blocksize": 2048, "codec": Codec.LZ4, "clevel": 5, "nthreads": 1}
    data = content(kind, length)
    chunk = blosc2.compress2(data, **(defaults | options))
    assert blosc2.decompress2(chunk) == data, name
    assert bool(chunk[31] & 1) == ("use_dict" in options), name
    write(f"blosc2-{name}", chunk, kind, length)


def main() -> None:
    for codec in (Codec.BLOSCLZ, Codec.LZ4, Codec.LZ4HC, Codec.ZLIB, Codec.ZSTD):
        write_blosc2(codec.name.lower(), codec=codec)
    for name, filters, parameters in (
        ("unfiltered", [Filter.NOFILTER], [0]),
        ("bitshuffle", [Filter.BITSHUFFLE], [0]),
        ("delta-shuffle", [Filter.DELTA, Filter.SHUFFLE], [0, 0]),
        ("shuffle-bytedelta", [Filter.SHUFFLE, Filter.BYTEDELTA], [0, 4]),
        ("truncation", [Filter.TRUNC_PREC, Filter.SHUFFLE], [23, 0]),
    ):
        write_blosc2(name, filters=filters, filters_meta=parameters, codec=Codec.ZSTD)
    for size in (1, 3, 8):
        write_blosc2(f"size{size}", typesize=size)
    write_blosc2("unsplit", splitmode=SplitMode.NEVER_SPLIT)
    write_blosc2("plain", length=400, clevel=0)
    write_blosc2("blosclz", "far", 40000, codec=Codec.BLOSCLZ, clevel=9, typesize=1, blocksize=40000)
    for codec in (Codec.LZ4, Codec.ZSTD):
        write_blosc2(f"{codec.name.lower()}-dictionary", length=40000, codec=codec, blocksize=8192, use_dict=True)
    for kind, special in (("zero", "ZERO"), ("nan", "NAN"), ("seven", "VALUE")):
        chunks = blosc2.SChunk(chunksize=300000, cparams={"typesize": 4})
        chunks.fill_special(75000, blosc2.SpecialValue[special], np.uint32(7) if kind == "seven" else None)
        write("blosc2-special", chunks.get_chunk(0), kind, 300000)

    array = np.frombuffer(content("ramp", 5004), "<u4")
    for codec, shuffle in (("blosclz", 1), ("lz4", 1), ("zlib", 0), ("zstd", 2)):
        write(f"zarr-{codec}-shuffle{shuffle}", numcodecs.Blosc(codec, 5, shuffle, 2048).encode(array))
    with h5py.File(io.BytesIO(), "w") as file:
        dataset = file.create_dataset("array", data=array, chunks=array.shape, **hdf5plugin.Blosc("snappy"))
        write("hdf5-snappy", dataset.id.read_direct_chunk((0,))[1])


if __name__ == "__main__":
    main()
