"""Uploads an array, and then takes turns between a download with a sum in NumPy and a sum by the server. Prints JSON.

Both ways share one open connection. The download goes straight into an existing array, which no client can beat.
"""

import argparse
import base64
import http.client
import json
import time
from pathlib import Path

import boto3
import botocore.config
import cbor2
import numpy as np

BUCKET, KEY = "bench", "array"
ROUNDS = 7
TIMEOUT = 60.0


class Client:
    def __init__(self, address: str, cluster: dict, array: np.ndarray) -> None:
        s3 = boto3.client(
            "s3",
            endpoint_url=f"http://{address}",
            region_name=cluster["region"],
            aws_access_key_id=cluster["access_key"],
            aws_secret_access_key=cluster["secret_key"],
            config=botocore.config.Config(signature_version="s3v4"),
        )
        s3.create_bucket(Bucket=BUCKET)
        s3.put_object(Bucket=BUCKET, Key=KEY, Body=array.tobytes())
        signed_url = s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": KEY})
        self.signed_path = signed_url.removeprefix(f"http://{address}")
        credentials = base64.b64encode(f"{cluster['access_key']}:{cluster['secret_key']}".encode()).decode()
        self.headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
        url = f"http://{address}/{BUCKET}/{KEY}"
        self.document = json.dumps({"interface_type": "s3", "url": url, "dtype": "float32", "shape": array.shape})
        self.connection = http.client.HTTPConnection(address, timeout=TIMEOUT)
        self.buffer = np.empty_like(array)

    def download_and_sum(self) -> dict[str, float]:
        self.buffer.fill(0)
        started = time.perf_counter()
        self.connection.request("GET", self.signed_path)
        self.response().readinto(memoryview(self.buffer).cast("B"))
        downloaded = time.perf_counter()
        total = float(self.buffer.sum())
        summed = time.perf_counter()
        return {"get_seconds": downloaded - started, "numpy_seconds": summed - downloaded, "numpy_sum": total}

    def sum_on_server(self) -> dict[str, object]:
        started = time.perf_counter()
        self.connection.request("POST", "/v2/sum", self.document.encode(), self.headers)
        result = cbor2.loads(self.response().read())
        seconds = time.perf_counter() - started
        return {"sum_seconds": seconds, "sum_bytes": list(result["bytes"]), "sum_count": result["count"][0]}

    def response(self) -> http.client.HTTPResponse:
        response = self.connection.getresponse()
        if response.status != 200:
            raise SystemExit(f"the server returned {response.status}: {response.read().decode()}")
        return response


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("array", help="file of little-endian float32 values")
    parser.add_argument("address", help="host and port of a gateway")
    parser.add_argument("cluster", type=Path, help="cluster.json with the keys")
    arguments = parser.parse_args()
    client = Client(arguments.address, json.loads(arguments.cluster.read_text()), np.fromfile(arguments.array, "<f4"))
    # The first round opens the connections, and is not counted.
    rounds = [client.download_and_sum() | client.sum_on_server() for _ in range(ROUNDS + 1)]
    print(json.dumps(rounds[1:]))


if __name__ == "__main__":
    main()
