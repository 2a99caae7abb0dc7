"""Compares the table of doors with the product's own enumerations, as they are in the source."""

import re
from collections import Counter
from collections.abc import Iterator

from door import Door
from paths import REPOSITORY
from table import DOORS, NO_INPUT

SLOTS = r"\bSlots::new\("


def find(pattern: str, *files: str) -> set[str]:
    paths = [path for file in files for path in REPOSITORY.glob(file)]
    found = {name for path in paths for name in re.findall(pattern, path.read_text())}
    assert found, f"{files} no longer have {pattern}: update {__file__}"
    return found


def variants(name: str, file: str) -> set[str]:
    ((indent, body),) = find(rf"(?ms)^( *)\S* ?enum {name} \{{(.*?)\n\1\}}", file)
    return set(re.findall(rf"(?m)^{indent}    (\w+)", body))


def enumerations() -> dict[str, set[str]]:
    routes = find(r'(?m)^\s+(?:GET|POST)\s+"([^"]*)"\s+\w+\s+=>', "crates/console/src/**/*.rs")
    workers = find(r'\.spawn\w*\(\s*"([^"]+)"', "crates/startup/src/workers.rs", "crates/workers/src/lib.rs")
    slots = (path for path in REPOSITORY.glob("crates/*/src/**/*.rs") if re.search(SLOTS, path.read_text()))
    signatures = "crates/s3/src/auth.rs"
    return {
        # A test keeps this file equal to the table of operations.
        "s3": find(r"(?m)^\| (\w+) \| `[A-Z]+ /", "tests/conformance/OPERATIONS.md"),
        "signature": variants("SignatureLocation", signatures) | variants("SignatureVersion", signatures),
        "listener": variants("ListenerKind", "crates/gateway/src/listen.rs"),
        "gateway": find(r"\b((?:serve|route)_\w+|\w+Endpoint)(?:\(|::of)", "crates/gateway/src/pipeline.rs"),
        "service": variants("Route", "crates/identity-api/src/action.rs"),
        "sts": variants("StsAction", "crates/identity-api/src/sts.rs"),
        "minio": find(r'(?:GET|PUT|POST|DELETE) "([^"]+)"', "crates/minio/src/admin/table.rs"),
        "console": {route or "/" for route in routes},
        # Files that share something out among callers.
        "slots": {path.stem for path in slots if not path.is_relative_to(REPOSITORY / "crates/runtime")},
        "consumer": variants("ConsumerKind", "crates/types/src/namespace/feed.rs"),
        "worker": {worker.replace(" ", "-") for worker in workers},
    }


def has_case(door: Door) -> bool:
    """Returns whether cases are generated for a door, or one of its reasons names a file or a check that exists."""
    names = re.findall(r"`(\w+\.py|check_\w+)`", f"{door.span} {door.like} {door.hoard}")
    files = {path.name for path in REPOSITORY.glob("tests/doors/*.py")}
    existing = files | find(r"def (check_\w+)", "tests/doors/*.py")
    return bool(door.enter or door.carry or existing.intersection(names))


def check_table() -> Iterator[str]:
    in_product = {(kind, name) for kind, names in enumerations().items() for name in names}
    in_table = Counter((kind, name) for door in DOORS for kind, names in door.covers.items() for name in names.split())
    for kind, name in sorted(in_product - in_table.keys()):
        yield f"the product has `{name}` ({kind}), but no door covers it: add it to tests/doors/table.py"
    for kind, name in sorted(in_table.keys() - in_product):
        yield f"a door covers `{name}` ({kind}), but the product does not have it"
    for (kind, name), count in in_table.items():
        if count > 1:
            yield f"{count} doors cover `{name}` ({kind})"
    for door in DOORS:
        if "" in (door.span, door.like, door.hoard, *door.differs.values()):
            yield f"{door.name}: a case that is left out needs a reason"
        if not has_case(door) and door.like != NO_INPUT:
            yield f"{door.name} has no case, which is allowed only if no user's input reaches it"
