"""Policies in the shapes that MinIO's users write, and the users and service accounts that hold them."""


def statement(effect: str, actions: str, resources: str, conditions: dict) -> dict:
    """Builds a statement from lists of words. After `not`, they are exceptions."""
    built = {"Effect": effect} | ({"Condition": conditions} if conditions else {})
    for element, words, complete in (
        ("Action", actions, lambda word: word if ":" in word or word == "*" else f"s3:{word}"),
        ("Resource", resources, lambda word: f"arn:aws:s3:::{word}"),
    ):
        if words:
            name = f"Not{element}" if words.startswith("not ") else element
            built[name] = [complete(word) for word in words.removeprefix("not ").split()]
    return built


def allow(actions: str, resources: str = "*", **conditions: dict) -> dict:
    return statement("Allow", actions, resources, conditions)


def deny(actions: str, resources: str = "*", **conditions: dict) -> dict:
    return statement("Deny", actions, resources, conditions)


def home(variable: str) -> list[dict]:
    folder = f"home/${{{variable}}}/*"
    return [allow("ListBucket", "data", StringLike={"s3:prefix": folder}), allow("s3:*", f"data/{folder}")]


EVERYTHING = allow("s3:*")
OBJECTS = "GetObject PutObject DeleteObject"
ENCRYPTION = "s3:x-amz-server-side-encryption"
POLICIES = {
    "one-bucket": [allow("s3:*", "data data/*")],
    "objects-pattern": [allow("s3:*", "data/*")],
    "bucket-only": [allow("s3:*", "data")],
    "bucket-prefix": [allow("s3:*", "data*")],
    "bucket-prefix-objects": [allow("s3:*", "data*/*")],
    "bucket-suffix": [allow(f"ListBucket {OBJECTS}", "*gs/* *ta")],
    "all-objects": [allow("s3:*", "*/*")],
    "log-store": [allow(f"ListBucket {OBJECTS}", "logs logs/*")],
    "backup": [allow(OBJECTS, "data/*"), allow("ListBucket GetBucketLocation", "data")],
    "registry": [
        allow("ListBucket GetBucketLocation ListBucketMultipartUploads", "data"),
        allow(f"{OBJECTS} ListMultipartUploadParts AbortMultipartUpload", "data/*"),
    ],
    "browser": [allow("ListAllMyBuckets"), allow("GetObject ListBucket", "data/*")],
    "auditor": [allow("Get* List*")],
    "object-verbs": [allow("*Object", "data/*"), allow("ListBucket", "data")],
    "drop-box": [allow("PutObject", "data/public/*")],
    "by-extension": [allow("GetObject", "data/*.csv")],
    "folder": [
        allow("ListBucket", "data", StringEquals={"s3:prefix": ["", "public/"]}),
        allow(OBJECTS, "data/public/*"),
    ],
    "home-by-name": home("aws:username"),
    "home-by-id": home("aws:userid"),
    "home-by-ldap": home("ldap:username"),
    "home-by-claim": home("jwt:preferred_username"),
    "versions": [allow("GetObjectVersion ListBucketVersions DeleteObjectVersion GetObjectVersionTagging", "data/*")],
    "tagger": [allow("GetObjectTagging PutObjectTagging DeleteObjectTagging", "data/*")],
    "settings": [allow("GetBucketPolicy PutBucketVersioning PutLifecycleConfiguration CreateBucket")],
    "append-only": [EVERYTHING, deny("DeleteObject DeleteBucket")],
    "keep-versions": [EVERYTHING, deny("DeleteObjectVersion PutBucketVersioning", "data/*")],
    "hide-folder": [EVERYTHING, deny("s3:*", "data/secret/*")],
    "hide-bucket": [EVERYTHING, deny("s3:*", "logs/*")],
    "no-reading": [EVERYTHING, deny("GetObject", "data/public/*")],
    "no-listing": [EVERYTHING, deny("ListBucket", "data/*")],
    "no-sharing": [EVERYTHING, deny("PutBucketPolicy DeleteBucketPolicy GetBucketPolicy")],
    "no-tagging": [EVERYTHING, deny("PutObjectTagging")],
    "all-but-deletion": [allow("not DeleteObject DeleteBucket")],
    "nothing-but-reading": [EVERYTHING, deny("not GetObject GetObjectTagging ListBucket")],
    "all-but-logs": [allow("s3:*", "not logs/*")],
    "nothing-but-data": [EVERYTHING, deny("s3:*", "not data/*")],
    "star": [allow("*")],
    "star-on-bucket": [allow("*", "data/*")],
    "star-denied": [EVERYTHING, deny("*", "logs/*")],
    "office": [allow("s3:*", IpAddress={"aws:SourceIp": "127.0.0.0/8"})],
    "outside-office": [EVERYTHING, deny("PutObject", NotIpAddress={"aws:SourceIp": "192.0.2.0/24"})],
    "https-only": [EVERYTHING, deny("s3:*", "data/*", Bool={"aws:SecureTransport": "false"})],
    "expired": [allow("s3:*", DateLessThan={"aws:CurrentTime": "2020-01-01T00:00:00Z"})],
    "must-encrypt": [allow(OBJECTS), deny("PutObject", Null={ENCRYPTION: True})],
    "by-tag": [allow("GetObject", StringEquals={"s3:ExistingObjectTag/class": "open"})],
    "must-tag": [allow("PutObject", StringEquals={"s3:RequestObjectTag/class": "open"})],
    "no-hotlinks": [allow("GetObject ListBucket", StringLike={"aws:Referer": ["", "https://example.com/*"]})],
    "current-only": [EVERYTHING, deny("GetObject", StringNotEquals={"s3:versionid": ""})],
    "user-admin": [allow("admin:CreateUser admin:ListUsers", "")],
    "freeze": [deny("PutObject", "data/*")],
}
BUILT_IN = ["consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly"]
# Policies by user.
USERS = {f"u-{name}": [name] for name in [*POLICIES, *BUILT_IN]} | {
    "several": ["readonly", "drop-box", "log-store"],
    "member": [],
    "ann+test@example.com": ["readonly"],
    "frozen": ["readwrite"],
    "former": ["readwrite"],
    "disabled": ["readwrite"],
}
# Policy and members by group.
GROUPS = {
    "staff": ("backup", ["member", "frozen"]),
    "audit": ("freeze", ["frozen"]),
    "alumni": ("readonly", ["former"]),
}
# Parent (None for the root) and policy by service account.
KEYS = {
    "k-inherits": ("member", None),
    "k-narrower": ("u-readwrite", "folder"),
    "k-wider": ("u-readonly", "one-bucket"),
    "k-home": ("u-home-by-id", None),
    "k-of-disabled": ("disabled", None),
    "k-disabled": ("u-readwrite", None),
    "k-root": (None, None),
    "k-root-limited": (None, "hide-bucket"),
}
