"""Rules 1 and 2 for the restore of files: nobody can read a restored file who could not read it before."""

from collections.abc import Callable, Iterator
from pathlib import Path

from client import ANONYMOUS, Client
from names import HOSTILE, raw_characters
from store import Outside, Store, allow, policy, unique
from visit import CONTENT, passes

# Second half of a case, which runs after the backup.
Check = Callable[[], Iterator[str]]


def restores(store: Store, *words: str) -> bool:
    return passes(lambda: store.admin("backup", "restore", *words))


def can_read(client: Client, path: str) -> bool:
    return client.request("GET", path).reply().body == CONTENT


def saved_bucket(owner: Client) -> str:
    bucket = unique("saved")
    owner.request("PUT", bucket).send()
    owner.request("PUT", f"{bucket}/file", body=CONTENT).send()
    return bucket


def delete_bucket(owner: Client, bucket: str) -> None:
    owner.request("DELETE", f"{bucket}/file").send()
    owner.request("DELETE", bucket).send()


def publish(owner: Client, bucket: str) -> None:
    owner.request("DELETE", bucket, {"publicAccessBlock": ""}).send()
    statement = allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*") | {"Principal": "*"}
    owner.configure(bucket, "policy", policy(statement))


def taken_name(store: Store, owner: Client, taker: Client, who: str) -> Check:
    """Somebody else creates a public bucket under the name of a deleted one."""
    bucket = saved_bucket(owner)

    def check() -> Iterator[str]:
        delete_bucket(owner, bucket)
        taker.request("PUT", bucket).send()
        publish(taker, bucket)
        if restores(store, bucket) or can_read(store.client(ANONYMOUS), f"{bucket}/file"):
            yield f"a restore fills the bucket of {who}, who has taken the name"
        elif restores(store, bucket, "--to", bucket):
            yield f"`--to` alone publishes the files in the bucket of {who}"
        elif not (
            restores(store, bucket, "--to", bucket, "--allow-new-readers") and can_read(store.root, f"{bucket}/file")
        ):
            yield f"no consent restores into the bucket of {who}"

    return check


def ended_rights(store: Store, owner: Client) -> Check:
    """A deleted bucket comes back for its owner, but not for the public or for a user whose grant has ended."""
    bucket = saved_bucket(owner)
    path = f"{bucket}/file"
    publish(owner, bucket)
    anybody = store.client(ANONYMOUS)
    assert can_read(anybody, path)
    granted = saved_bucket(store.root)
    user = store.client(store.add_user(granted))
    store.admin("grant", granted, granted)
    assert can_read(user, f"{granted}/file")

    def check() -> Iterator[str]:
        store.admin("revoke", granted)
        delete_bucket(owner, bucket)
        delete_bucket(store.root, granted)
        for name in bucket, granted:
            store.admin("backup", "restore", name)
        assert can_read(owner, path) and can_read(store.root, f"{granted}/file"), "the files are not back"
        if can_read(anybody, path):
            yield "a deleted bucket comes back public"
        if can_read(user, f"{granted}/file"):
            yield "a revoked grant comes back"

    return check


def hostile_key(store: Store, owner: Client) -> Check:
    """The operator reads a user's key as text."""
    bucket = saved_bucket(owner)
    owner.request("PUT", f"{bucket}/{HOSTILE}").send()

    def check() -> Iterator[str]:
        owner.request("DELETE", f"{bucket}/{HOSTILE}").send()
        for words in ["browse", bucket], ["restore", bucket, "--dry-run"], ["restore", bucket]:
            yield from raw_characters(f"backup {words[0]}", store.admin("backup", *words))

    return check


def check_restores(home: Path, outside: Outside) -> Iterator[str]:
    (home / "backup").mkdir(parents=True)
    with Store(home, outside, CAIRN_BACKUP_DESTINATION=home / "backup") as store:
        owner = store.add_account("acme")
        user = store.client(store.add_user(unique("user"), allow("s3:*")))
        checks = [
            taken_name(store, owner, user, "a user of the default account"),
            taken_name(store, owner, store.add_account("other"), "another account"),
            ended_rights(store, owner),
            hostile_key(store, owner),
        ]
        store.admin("backup", "now", "--wait")
        for check in checks:
            yield from check()
