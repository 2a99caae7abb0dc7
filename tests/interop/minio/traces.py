"""Names and paths in `mc admin trace`, and the filters that match them."""

import contextlib
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from servers import ADDRESS, HTTP, PASSWORD, PROGRAMS, URL, USER, Answers, serve
from waiting import wait_until

KEY = f"/one/{quote('März 2027.pdf')}"
PART = f"{KEY}?partNumber=1&uploadId=1"
SOURCE = {"X-Amz-Copy-Source": "/one/source"}
FORM = {"Content-Type": "multipart/form-data; boundary=b"}
# That of an empty body. Without it, MinIO leaves two kinds of request out of its trace.
MD5 = {"Content-MD5": "1B2M2Y8AsgTpgAmY7PhCfg=="}
# Methods of the subresources of a bucket and of an object.
BUCKET_METHODS = {
    "GET": "accelerate list-type=2 list-type=2&metadata=true location logging policyStatus requestPayment uploads"
    " versions versions&metadata=true events=s3:ObjectCreated:*",
    "GET PUT": "acl notification object-lock versioning",
    "GET DELETE": "website",
    "GET PUT DELETE": "cors encryption lifecycle policy replication tagging",
    "POST": "delete",
}
OBJECT_METHODS = {
    "GET": "attributes",
    "GET PUT": "acl legal-hold retention",
    "GET PUT DELETE": "tagging",
    "GET POST DELETE": "uploadId=1",
    "POST": "restore select&select-type=2 uploads",
}
# Calls of the admin API, with the parameters by which MinIO routes them.
ADMIN_CALLS = {
    "GET": "get-bucket-quota?bucket=one group?group=g groups idp/builtin/policy-entities info info-canned-policy?name=p"
    " info-service-account?accessKey=k list-access-keys-bulk?listType=all list-canned-policies list-service-accounts"
    " list-users user-info?accessKey=k",
    "PUT": "add-canned-policy?name=p add-service-account add-user?accessKey=k set-bucket-quota?bucket=one"
    " set-group-status?group=g&status=s set-user-or-group-policy?policyName=p&userOrGroup=u&isGroup=false"
    " set-user-status?accessKey=k&status=s update-group-members",
    "POST": "idp/builtin/policy/attach idp/builtin/policy/detach update-service-account?accessKey=k"
    " service?action=none&type=2",
    "DELETE": "delete-service-account?accessKey=k remove-canned-policy?name=p remove-user?accessKey=k",
}
# Each lets the probes pass, and only some of the other requests.
FILTERS = [
    ("--funcname", "s3.HeadBucket", "--funcname", "s3.PutObjectPart", "--funcname", "s3.*Multi*"),
    ("--path", "probe-*", "--path", "one/März 2*"),
    ("--method", "HEAD"),
    ("--request-query", "probe*", "--request-query", "uploads*"),
    ("--request-header", "X-Amz-Probe: yes", "--request-header", "X-Amz-Copy-Source: /one/*"),
    ("--request-header", "X-Amz-Probe: yes", "--request-header", "X-Amz-Meta-Room: *"),
    ("--request-header", "X-Amz-Probe: yes", "--request-header", "X-Amz-Meta-Room: 7"),
]


def requests() -> Iterator[tuple[str, str, dict[str, str]]]:
    """Yields a request of each kind that both servers route. None is signed, because refusals are traced too."""
    yield "GET", "/", {}
    for path, subresources in (("/one", BUCKET_METHODS), (KEY, OBJECT_METHODS)):
        yield from ((method, path, {}) for method in ("GET", "HEAD", "DELETE"))
        yield "PUT", path, {"X-Amz-Meta-Room": "7"}
        for methods, queries in subresources.items():
            yield from ((method, f"{path}?{query}", {}) for method in methods.split() for query in queries.split())
    yield from (("PUT", PART, {}), ("PUT", PART, SOURCE), ("PUT", KEY, SOURCE), ("POST", "/one", FORM))
    for method, calls in ADMIN_CALLS.items():
        yield from ((method, f"/minio/admin/v3/{call}", {}) for call in calls.split())


@contextlib.contextmanager
def tracing(output: Path, options: tuple[str, ...]) -> Iterator[None]:
    """Writes the requests of the block to a file. Probes show that the trace has begun, and that it has caught up."""
    environment = {"HOME": str(Path.cwd()), "MC_HOST_local": f"http://{USER}:{PASSWORD}@{ADDRESS}"}
    command = [PROGRAMS / "mc", "--json", "admin", "trace", "--verbose", *options, "local"]

    def is_traced(bucket: str) -> bool:
        HTTP.request("HEAD", f"{URL}/{bucket}?probe=1", headers={"X-Amz-Probe": "yes"})
        return bucket in output.read_text()

    with output.open("w") as file, subprocess.Popen(command, env=environment, stdout=file) as process:
        try:
            wait_until(lambda: is_traced("probe-first"), "mc traces", process=process)
            yield
            wait_until(lambda: is_traced("probe-last"), "mc has all requests", process=process)
        finally:
            process.kill()


def traced(output: Path) -> dict[int, list[str]]:
    """Returns the name and the path of each request by its number. The last line may be incomplete."""
    found = {}
    lines = re.sub(r"\n(?=[ }])", "", output.read_text()).split("\n")
    for event in map(json.loads, lines[:-1]):
        if number := event.get("request", {}).get("headers", {}).get("X-Amz-Number"):
            found[int(number)] = [event["api"], event["path"]]
    return found


def answers(binary: Path) -> Answers:
    outputs = {options: Path(f"trace-{number}") for number, options in enumerate([("--all",), *FILTERS])}
    with serve(binary):
        for options, output in outputs.items():
            with tracing(output, options):
                for number, (method, target, headers) in enumerate(requests()):
                    HTTP.request(method, URL + target, headers=headers | MD5 | {"X-Amz-Number": str(number)})
    everything = traced(outputs.pop(("--all",)))
    for number, (method, target, headers) in enumerate(requests()):
        yield " ".join([method, target, *headers]), everything.get(number, "not traced")
    for options, output in outputs.items():
        yield " ".join(options), sorted({name for name, _ in traced(output).values()})
