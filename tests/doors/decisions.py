"""Rule 2: under each policy, a door lets a caller through exactly if the plain S3 calls that it stands for do."""

import dataclasses
import functools
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from client import ANONYMOUS, Client, Refused, content_md5
from door import Door, Entry, Need
from entries import s3
from store import ACCOUNT, KMS_KEY, MANAGER, Statement, Store, allow, deny, unique
from table import DOORS, PLAIN_CALLS
from visit import NOTE, Visit, naming, passes

USER = Need.SIGNATURE | Need.PERMANENT_KEY | Need.PLAIN_KEY | Need.IDENTITY_POLICY | Need.END_OF_RIGHT
KEY_ARN = f"arn:aws:kms:us-east-1:{ACCOUNT}:key/{KMS_KEY}"
COMPARED = [door for door in DOORS if not isinstance(door.like, str)]


@dataclass(frozen=True)
class Case:
    name: str
    statements: Callable[[Visit], list[Statement]]
    # Subjects of the policy, which the column `differs` of a door can name.
    subjects: tuple[str, ...] = ("statements",)
    # Whether the policy allows all plain calls. If not, it has to deny at least one.
    allows_all: bool = False
    source_folder: str = "from/"
    target_folder: str = "to/"


def denying(name: str, denial: Callable[[Visit], Statement], *subjects: str) -> Case:
    return Case(name, lambda visit: [visit.bucket_rights(), denial(visit)], ("statements", *subjects))


def on_objects(visit: Visit) -> str:
    return f"{visit.arn}/*"


def everywhere(visit: Visit) -> list[str]:
    return visit.bucket_rights()["Resource"]


def folder_rights(visit: Visit) -> list[Statement]:
    literal = "".join(f"${{{letter}}}" if letter in "*?$" else letter for letter in visit.source_folder)
    listing = allow("s3:ListBucket s3:ListBucketVersions", visit.arn, StringLike={"s3:prefix": f"{literal}*"})
    return [allow("s3:*", f"{visit.arn}/{literal}*"), listing]


def granting(folder: str, neighbour: str, *subjects: str) -> Case:
    return Case(f"only the folder {folder}", folder_rights, ("folder", *subjects), False, f"{folder}/", f"{neighbour}/")


LOOPBACK = {"aws:SourceIp": "127.0.0.0/8"}
LISTINGS = "s3:ListBucket s3:ListBucketVersions"
READS = "s3:GetObject s3:GetObjectVersion"

CASES = [
    Case("everything is allowed", lambda visit: [visit.bucket_rights()], allows_all=True),
    Case("no statement", lambda visit: []),
    denying("no reads in a folder", lambda visit: deny(READS, f"{visit.arn}/from/*")),
    denying("no writes in a folder", lambda visit: deny("s3:PutObject", f"{visit.arn}/to/*")),
    denying("no deletions in a folder", lambda visit: deny("s3:DeleteObject", f"{visit.arn}/from/*")),
    denying("no listing of a folder", lambda visit: deny(LISTINGS, visit.arn, StringLike={"s3:prefix": "from/*"})),
    denying(
        "no reads with a tag",
        lambda visit: deny(READS, on_objects(visit), StringEquals={"s3:ExistingObjectTag/class": "secret"}),
    ),
    denying("no writing of tags", lambda visit: deny("s3:PutObjectTagging", on_objects(visit)), "writing tags"),
    denying(
        "no copies from a folder",
        lambda visit: deny(
            "s3:PutObject", on_objects(visit), StringLike={"s3:x-amz-copy-source": f"{visit.name}/from/*"}
        ),
    ),
    denying("nothing from this address", lambda visit: deny("s3:*", everywhere(visit), IpAddress=LOOPBACK), "address"),
    Case(
        "only from this address",
        lambda visit: [allow("s3:*", everywhere(visit), IpAddress=LOOPBACK)],
        ("statements", "address"),
        allows_all=True,
    ),
    denying("only with TLS", lambda visit: deny("s3:*", everywhere(visit), Bool={"aws:SecureTransport": "false"})),
    Case("no right to the KMS key", lambda visit: [visit.bucket_rights()], ("statements", "KMS")),
    Case(
        "the right to the KMS key",
        lambda visit: [visit.bucket_rights(), allow("kms:Decrypt kms:GenerateDataKey", KEY_ARN)],
        ("statements", "KMS"),
        allows_all=True,
    ),
    granting("reports", "reports-secret"),
    granting("a*?", "abc", "escapes"),
    granting("${aws:username} ü+%20", "elsewhere", "escapes"),
]

# Decisions of the plain calls with which each door was compared.
SEEN: dict[str, set[bool]] = defaultdict(set)


def new_visit(store: Store, case: Case, is_versioned: bool = True) -> Visit:
    visit = Visit(store, is_versioned=is_versioned, source_folder=case.source_folder, target_folder=case.target_folder)
    visit.statements = case.statements(visit)
    visit.create_bucket()
    if "KMS" in case.subjects:
        visit.encrypt_with(KMS_KEY)
    return visit


def user_visit(store: Store, case: Case, is_versioned: bool = True) -> Visit:
    visit = new_visit(store, case, is_versioned)
    visit.keys = store.add_user(visit.name, *visit.statements, *visit.other_rights())
    return visit


def anonymous_visit(store: Store, case: Case) -> Visit:
    visit = new_visit(store, case)
    on_bucket = [statement for statement in visit.statements if statement["Resource"] != KEY_ARN]
    for statement in on_bucket:
        # A denial for everybody would also keep the root user from storing the objects.
        if statement["Effect"] == "Deny":
            statement.setdefault("Condition", {})["StringEqualsIgnoreCase"] = {"aws:PrincipalType": "Anonymous"}
    if on_bucket:
        store.put_bucket_policy(visit.name, "*", *on_bucket)
    return visit


def decide(visit: Visit, entry: Entry) -> bool:
    visit.stock()
    return passes(lambda: entry(visit)())


def check_case(store: Store, case: Case) -> Iterator[str]:
    doors = [door for door in COMPARED if not door.differs.keys() & set(case.subjects)]
    visit = user_visit(store, case)
    allowed = [call.__name__ for call in PLAIN_CALLS if decide(visit, call)]
    if (len(allowed) == len(PLAIN_CALLS)) != case.allows_all:
        yield f"of the plain calls, the policy allows {allowed}"
    for_user = [door for door in doors if door.fits(USER)]
    yield from compare_all(visit, [door for door in for_user if not door.is_unversioned])
    yield from compare_all(user_visit(store, case, False), [door for door in for_user if door.is_unversioned])
    for_anybody = [door for door in doors if door.enter and door.fits(Need.NO_SIGNATURE)]
    yield from compare_all(anonymous_visit(store, case), for_anybody)


def compare_all(visit: Visit, doors: list[Door]) -> Iterator[str]:
    plain = functools.cache(functools.partial(decide, visit))
    for door in doors:
        try:
            with naming(door.name):
                yield from (compare_carrier if door.carry else compare)(visit, door, plain)
        except AssertionError as error:
            yield str(error)


def compare(visit: Visit, door: Door, plain: Callable[[Entry], bool]) -> Iterator[str]:
    expected = all(map(plain, door.like))
    SEEN[door.name].add(expected)
    visit.expects_refusal = not expected
    with visit.held:
        if decide(visit, door.enter) != expected:
            caller = "the user" if visit.keys.access else "an anonymous caller"
            yield f"{door.name} {'refuses' if expected else 'admits'} {caller}, unlike the plain calls"


def compare_carrier(visit: Visit, door: Door, plain: Callable[[Entry], bool]) -> Iterator[str]:
    expected = {call: plain(call) for call in door.like}
    SEEN[door.name].update(expected.values())
    try:
        holder = visit.signed_with(door.carry(visit))
    except Refused, AssertionError:
        # To refuse a policy without statements is as safe as to store it.
        if visit.statements:
            raise
        return
    for call, is_allowed in expected.items():
        if decide(holder, call) != is_allowed:
            yield f"{door.name} {'denies' if is_allowed else 'allows'} `{call.__name__}`, unlike a user's own policy"


def check_both_decisions_occur() -> Iterator[str]:
    for door in COMPARED:
        if SEEN[door.name] != {False, True}:
            yield f"{door.name} needs a case that allows and a case that denies, but has {SEEN[door.name]}"


def check_control_of_keys(store: Store) -> Iterator[str]:
    """An administrator of MinIO can change the key of a user exactly if the administrator can disable that user."""
    administrator = store.client(store.add_minio_user(unique("administrator")))
    store.set_minio_policy(administrator.keys.access, "consoleAdmin")
    for add_user, is_allowed in (store.add_minio_user, True), (store.add_user, False):
        name = unique("user")
        add_user(name)
        key = {"accessKey": store.root.call("iam:CreateAccessKey", UserName=name).keys().access}
        for request in (
            administrator.minio("POST", "update-service-account", key, {"newSecretKey": "another-secret"}),
            administrator.minio("DELETE", "delete-service-account", key),
            administrator.minio("PUT", "set-user-status", {"accessKey": name, "status": "disabled"}),
            administrator.minio("DELETE", "remove-user", {"accessKey": name}),
        ):
            if (request.reply().status < 400) != is_allowed:
                yield f"{request.target} is {'refused' if is_allowed else 'allowed'} after {add_user.__name__}"


def check_public_folder(store: Store, case: Case) -> Iterator[str]:
    """A public folder admits an anonymous caller exactly where a policy for its downloads does, until it is closed."""
    doors = [door for door in COMPARED if door.enter and door.fits(Need.NO_SIGNATURE)]
    visit, model = new_visit(store, case), new_visit(store, case)
    store.put_bucket_policy(model.name, "*", folder_rights(model)[0] | {"Action": "s3:GetObject"})
    store.admin("bucket", "public", visit.path(visit.source_folder), "--lift-block")
    if not decide(visit, s3.read):
        yield "the folder is closed"
    if decide(dataclasses.replace(visit, source_folder=case.target_folder), s3.read):
        yield f"the folder {case.target_folder} is open too"
    yield from compare_all(visit, doors)
    yield from (f"`{call.__name__}` differs" for call in PLAIN_CALLS if decide(visit, call) != decide(model, call))
    store.admin("bucket", "private", visit.name)
    yield from (f"`{call.__name__}` is still allowed" for call in PLAIN_CALLS if decide(visit, call))


def check_expiring_folder(store: Store, case: Case) -> Iterator[str]:
    """An expiry reaches only its folder, and only the root keys set it or open the folder."""
    visit = new_visit(store, case)
    keys = [visit.source, visit.new_target()]
    for key in keys:
        visit.write(key)

    def expiring() -> list[str]:
        return [key for key in keys if "x-amz-expiration" in store.root.request("HEAD", visit.path(key)).send().headers]

    rule = {"bucket": visit.name, "folder": "", "is_dry_run": False}
    for caller_keys in ANONYMOUS, store.add_user(visit.name, allow("*")):
        caller = Client(store.console, caller_keys)
        requests = [
            caller.admin("change-expiry", rule | {"days": 1, "is_confirmed": True}),
            caller.admin("make-public", rule | {"lifts_block": True}),
        ]
        yield from (f"{request.target} is allowed" for request in requests if passes(request.send))
    for option, expected in ("--days=30", [visit.source]), ("--clear", []):
        store.admin("bucket", "expire", visit.path(visit.source_folder), option)
        if expiring() != expected:
            yield f"after {option}, these keys expire: {expiring()}"


def check_manager(store: Store) -> Iterator[str]:
    """A manager's user reaches only its bucket, and only the root keys read its secret or change its mark."""
    owner, name, other = unique("owner"), unique("user"), unique("other")
    store.manage(owner={"id": owner, "quota": {}})
    for bucket in name, other:
        store.manage(bucket={"name": bucket, "owner": owner})
    user = store.client(store.put_managed_user(name, name, owner=owner))
    user.request("PUT", f"{name}/file").send()
    administrator = store.client(store.add_user(unique("administrator"), allow("*")))
    fetch = {"name": name, "label": "", "grants": [], "login": {"keys": {"current": user.keys.access, "kept": []}}}
    requests = [user.request("PUT", f"{other}/file"), user.request("PUT", unique("own")), user.request("DELETE", name)]
    for keys in ANONYMOUS, user.keys, administrator.keys:
        caller = Client(store.console, keys)
        requests.append(caller.admin("managed-inventory", {"manager": MANAGER}))
        requests.append(caller.admin("provision-managed", {"manager": MANAGER, "change": {"principal": fetch}}))
    yield from (f"{request.target} is allowed" for request in requests if passes(request.send))
    untag = administrator.action("iam:UntagUser", UserName=name, **{"TagKeys.member.1": "aws:cairn:manager"})
    if untag.reply().status != 400:
        yield "an administrator can take a user from its manager"


def check_preflight(store: Store) -> Iterator[str]:
    """A preflight gets the same answer for a private object as for a missing one."""
    visit = Visit(store)
    visit.create_bucket()
    visit.stock()
    rule = "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"
    store.root.configure(visit.name, "cors", f"<CORSConfiguration>{rule}</CORSConfiguration>")
    headers = {"origin": "http://example.com", "access-control-request-method": "GET"}
    keys = visit.source, visit.new_source()
    replies = [visit.client.request("OPTIONS", visit.path(key), None, headers).send() for key in keys]
    if len({(reply.status, tuple(reply.headers), reply.body) for reply in replies}) > 1:
        yield "a preflight reveals whether an object exists"


def check_listed_metadata(store: Store) -> Iterator[str]:
    """Neither a link for a listing nor a right that depends on the listing's prefix reveals metadata."""
    visit = Visit(store)
    visit.create_bucket()
    visit.stock()
    link = store.root.version_2_link(f"{visit.name}/")
    if NOTE.encode() in link._replace(target=f"{link.target}&list-type=2&metadata=true").send().body:
        yield "the holder of a link gets the metadata"
    rights = allow("s3:ListBucket s3:GetObject", StringLike={"s3:prefix": f"{visit.source_folder}*"})
    visit.keys = store.add_user(visit.name, rights)
    if passes(s3.listed_metadata(visit)):
        yield "a condition on the prefix opens the metadata"


def check_log_target(store: Store) -> Iterator[str]:
    """A user cannot direct a log into another account's bucket, or into one in which the user must not write."""
    visit, target, denied = Visit(store), Visit(store), Visit(store)
    for place in visit, target, denied:
        place.create_bucket()
    foreign = unique("foreign")
    store.add_account(foreign).request("PUT", foreign).send()
    visit.keys = store.add_user(visit.name, allow("s3:*"), deny("s3:PutObject", on_objects(denied)))
    for bucket, is_allowed in (foreign, False), (denied.name, False), (target.name, True):
        rule = f"<LoggingEnabled><TargetBucket>{bucket}</TargetBucket><TargetPrefix/></LoggingEnabled>"
        document = f"<BucketLoggingStatus>{rule}</BucketLoggingStatus>".encode()
        reply = visit.client.request("PUT", visit.name, {"logging": ""}, content_md5(document), document).reply()
        if (reply.status == 200) != is_allowed:
            yield f"a log into {bucket} gets {reply.status}"
