"""Workload for PyActiveStorage: the examples of docs/reference/active-storage.md, and reductions of netCDF4 variables."""

import os
import re
import subprocess
import sys

import netCDF4
import numpy as np
import requests
import s3fs
from activestorage.active import Active
from paths import REPOSITORY

MANUAL = REPOSITORY / "docs/reference/active-storage.md"
BUCKET, ENDPOINT = os.environ["BUCKET"], os.environ["ENDPOINT"]
OPTIONS = {"key": os.environ["ACCESS_KEY"], "secret": os.environ["SECRET_KEY"], "endpoint_url": ENDPOINT}
SHAPE = (8, 90, 180)
# Chunks at the edges are only partly inside the variable.
CHUNKS = (3, 90, 100)
VARIABLES = {
    "contiguous": {"datatype": "f8", "contiguous": True},
    "chunked": {"datatype": ">f4", "endian": "big", "chunksizes": CHUNKS},
    "compressed": {"datatype": "f4", "chunksizes": CHUNKS, "zlib": True, "shuffle": True, "fill_value": 1e20},
}


def metric(name: str) -> int:
    text = requests.get(f"{os.environ['CONSOLE']}/metrics", timeout=60).text
    return sum(int(value) for value in re.findall(rf"^cairn_active_storage_{name}\S* (\d+)$", text, re.MULTILINE))


def run_examples() -> None:
    """Runs the manual's Python blocks as one program. The comment after each `print` is its expected output."""
    program = "".join(re.findall(r"^```python\n(.*?)^```", MANUAL.read_text(), re.MULTILINE | re.DOTALL))
    expected = re.findall(r"^print\(.*\)  # (.*)$", program, re.MULTILINE)
    keys = {"AWS_ACCESS_KEY_ID": OPTIONS["key"], "AWS_SECRET_ACCESS_KEY": OPTIONS["secret"]}
    environment = os.environ | keys | {"AWS_ENDPOINT_URL": ENDPOINT}
    before = metric("elements_total")
    output = subprocess.check_output([sys.executable, "-c", program], env=environment, text=True)
    assert len(expected) == 2 and output.splitlines()[-2:] == expected, output
    assert metric("elements_total") - before == 12 * 180 * 360 + 2 * 1000, "the server has not computed the results"


def write_file(path: str) -> dict[str, np.ma.MaskedArray]:
    """Writes the variables, and returns them as netCDF4 reads them."""
    rng = np.random.default_rng(7)
    with netCDF4.Dataset(path, "w") as file:
        dimensions = [file.createDimension(name, length) for name, length in zip(("time", "lat", "lon"), SHAPE)]
        for name, settings in VARIABLES.items():
            is_missing = rng.random(SHAPE) < (0.3 if "fill_value" in settings else 0)
            variable = file.createVariable(name, dimensions=dimensions, **settings)
            variable[:] = np.ma.array(rng.normal(288, 10, SHAPE), mask=is_missing)
    with netCDF4.Dataset(path) as file:
        return {name: file[name][:] for name in VARIABLES}


def compare(url: str, name: str, values: np.ma.MaskedArray) -> None:
    for index in (np.s_[:], np.s_[1:7, 10:80:3, 50:170]):
        for method in ("mean", "min", "max"):
            active = Active(url, name, interface_type="s3", storage_options=OPTIONS, active_storage_url=ENDPOINT)
            # Version 1, the default, computes in the client.
            active._version = 2
            elements, pushed_down = metric("elements_total"), metric("pushed_down_bytes_total")
            actual = getattr(active, method)()[index].item()
            expected = getattr(values[index].astype("f8"), method)()
            # The client adds the sums of the chunks in the type of the variable.
            tolerance = 8 * np.finfo(values.dtype).eps * expected if method == "mean" else 0
            assert abs(actual - expected) <= tolerance, f"{method} of {name}{index}: {actual} instead of {expected}"
            assert metric("elements_total") - elements == values[index].count(), "the server has not reduced it"
            assert metric("pushed_down_bytes_total") > pushed_down, "the storage role has not reduced it"


run_examples()
variables = write_file("variables.nc")
assert variables["compressed"].count() < variables["compressed"].size
s3 = s3fs.S3FileSystem(**OPTIONS)
s3.mkdir(BUCKET)
s3.put("variables.nc", f"{BUCKET}/model/variables.nc")
for name, values in variables.items():
    compare(f"{BUCKET}/model/variables.nc", name, values)
# The client builds another URL from a name with a scheme.
compare(f"s3://{BUCKET}/model/variables.nc", "compressed", variables["compressed"])
