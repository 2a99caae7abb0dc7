"""Rule 2 for imports: what an empty bucket had before the import lets nobody in whom the source denies."""

from collections.abc import Callable, Iterator

from client import Refused
from entries import s3
from store import Store
from visit import Visit, passes

OWNERSHIP = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>"


def start_import(store: Store, source: Store, bucket: str) -> None:
    keys = {"IMPORT_ACCESS_KEY": source.access_key, "IMPORT_SECRET_KEY": source.secret_key}
    store.admin("import", "start", source.endpoint, bucket, **keys)


def allow_acls(visit: Visit) -> None:
    visit.root.request("DELETE", visit.name, {"publicAccessBlock": ""}).send()
    visit.root.configure(visit.name, "ownershipControls", OWNERSHIP)


def public_acl(visit: Visit) -> None:
    visit.root.request("PUT", visit.name, {"acl": ""}, {"x-amz-acl": "public-read"}).send()


def public_policy(visit: Visit) -> None:
    visit.store.put_bucket_policy(visit.name, "*", visit.bucket_rights())


LEFTOVERS = [public_acl, public_policy]


def check_leftover(store: Store, source: Store, leave: Callable[[Visit], None]) -> Iterator[str]:
    old = Visit(source)
    new = Visit(store, old.name)
    for visit in old, new:
        visit.root.request("PUT", visit.name).send()
        allow_acls(visit)
    old.root.request("PUT", old.path(old.source)).send()
    leave(new)
    s3.listing(new)()
    try:
        start_import(store, source, old.name)
    except Refused as error:
        # An obstacle is as safe as a reset, but no other failure is.
        assert old.name in str(error), error
        return
    s3.listing(new.signed_with(store.root.keys))()
    for call in s3.listing, s3.read:
        if passes(call(new)) != passes(call(old)):
            yield f"an anonymous `{call.__name__}` is decided differently from the source"
