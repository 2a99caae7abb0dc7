"""Ways in which a right ends. Each function gives the visit its keys and rights, and returns the revocation."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass

from api_server import ACCESSES, Object
from client import ANONYMOUS, Keys, iso_time
from controller import MISTAKE, Controller, nested_folders, running
from door import Need
from provider import Provider
from store import Statement, allow, deny, iam_arn, policy, serving, unique
from visit import Visit, passes
from waiting import wait_until

Revocation = Callable[[], object]

KEY = Need.SIGNATURE | Need.PERMANENT_KEY | Need.PLAIN_KEY
END_OF_USER = KEY | Need.IDENTITY_POLICY | Need.END_OF_KEY | Need.END_OF_RIGHT
END_OF_KEY = KEY | Need.IDENTITY_POLICY | Need.END_OF_KEY
END_OF_LIMITED_KEY = END_OF_KEY & ~Need.PLAIN_KEY
END_OF_POLICY = KEY | Need.IDENTITY_POLICY | Need.END_OF_RIGHT
END_OF_GRANT = KEY | Need.END_OF_RIGHT
END_OF_SESSION = Need.SIGNATURE | Need.IDENTITY_POLICY


@dataclass(frozen=True)
class Way:
    name: str
    begin: Callable[[Visit], Revocation]
    offers: Need
    # Whether the revocation reaches all callers, so that it needs a store of its own.
    is_global: bool = False
    # Whether a key or session only reaches its expiry, which cuts no transfer.
    is_natural: bool = False


WAYS: list[Way] = []


def way(offers: Need, **traits: bool) -> Callable[[Callable[[Visit], Revocation]], None]:
    return lambda begin: WAYS.append(Way(begin.__name__.replace("_", " "), begin, offers, **traits))


def places(visit: Visit) -> list[Visit]:
    return [visit, visit.unversioned()]


def bucket_rights(visit: Visit) -> list[Statement]:
    return [place.bucket_rights() for place in places(visit)]


def rights(visit: Visit) -> list[Statement]:
    return bucket_rights(visit) + visit.other_rights()


def add_user(visit: Visit) -> None:
    visit.keys = visit.own_keys = visit.store.add_user(visit.name, *rights(visit))


def add_user_without_rights(visit: Visit) -> None:
    visit.keys = visit.own_keys = visit.store.add_user(visit.name)


def add_minio_user(visit: Visit) -> None:
    visit.keys = visit.own_keys = visit.store.add_minio_user(visit.name)


def assume_role(visit: Visit, keys: Keys) -> None:
    role = visit.store.add_role(visit.name, *rights(visit))
    visit.keys = visit.store.client(keys).call("sts:AssumeRole", RoleArn=role, RoleSessionName="test").keys()


def add_provider(visit: Visit) -> tuple[Provider, str]:
    """Starts an identity provider for the audience `app`, and returns it with its ARN."""
    directory = visit.store.home / unique("provider")
    directory.mkdir()
    provider = visit.held.enter_context(serving(Provider(directory)))
    created = visit.root.call(
        "iam:CreateOpenIDConnectProvider", Url=provider.issuer, **{"ClientIDList.member.1": "app"}
    )
    return provider, created.element("OpenIDConnectProviderArn")


def exchange_token(visit: Visit, provider: Provider, role: str, subject: str) -> Keys:
    token = provider.token({"iss": provider.issuer, "aud": ["app"], "sub": subject, "exp": time.time() + 600})
    parameters = {"RoleArn": role, "RoleSessionName": "test", "WebIdentityToken": token}
    return visit.store.client(ANONYMOUS).call("sts:AssumeRoleWithWebIdentity", **parameters).keys()


def add_managed_policy(visit: Visit, *statements: Statement) -> str:
    reply = visit.root.call("iam:CreatePolicy", PolicyName=visit.name, PolicyDocument=policy(*statements))
    return reply.element("Arn")


def expiry(visit: Visit) -> tuple[str, Revocation]:
    """Returns a time by which the doors should be open, and the wait for it."""
    end = iso_time(visit.lifetime_seconds)
    visit.valid_until = time.time() + visit.lifetime_seconds - 1
    return end, lambda: time.sleep(max(0, visit.valid_until + 1 - time.time()))


def add_expiring_key(visit: Visit) -> Revocation:
    """Gives the visit a further key of its user, and returns the wait for the expiry."""
    end, wait = expiry(visit)
    visit.keys = visit.root.call("iam:CreateAccessKey", UserName=visit.name, Expiration=end).keys()
    return wait


def add_grants(visit: Visit) -> None:
    add_user_without_rights(visit)
    for place in places(visit):
        visit.store.admin("grant", visit.name, place.name, "--write")


def add_access(visit: Visit) -> tuple[Controller, list[Object]]:
    """Gives the visit the keys of a `BucketAccess` with the longest possible list of buckets, and returns that list."""
    buckets = [place.name for place in places(visit)]
    controller = visit.held.enter_context(running(visit.store, *buckets))
    entries = [entry for bucket in buckets for entry in nested_folders({"bucketName": bucket}, 16)]
    visit.keys = controller.add_access("web/app", entries)
    return controller, entries


@way(END_OF_LIMITED_KEY, is_natural=True)
def the_key_expires(visit: Visit) -> Revocation:
    add_user(visit)
    return add_expiring_key(visit)


@way(END_OF_SESSION, is_natural=True)
def the_session_expires(visit: Visit) -> Revocation:
    # A session lasts at least 15 minutes, unless the key that requests it expires earlier.
    visit.store.add_user(visit.name, allow("sts:AssumeRole"))
    wait = add_expiring_key(visit)
    assume_role(visit, visit.keys)
    return wait


@way(END_OF_LIMITED_KEY)
def the_key_is_deleted_after_its_expiry(visit: Visit) -> Revocation:
    add_user(visit)
    wait = add_expiring_key(visit)

    def revoke() -> None:
        wait()
        visit.store.admin("access-key", "delete", visit.keys.access)

    return revoke


@way(END_OF_LIMITED_KEY)
def the_expiry_is_moved_into_the_past(visit: Visit) -> Revocation:
    add_user(visit)
    visit.keys = Keys(unique("key"), "secret-of-an-expiring-key")

    def expire_in(seconds: int) -> None:
        key = {"user": visit.name, "access_key": visit.keys.access, "secret_key": visit.keys.secret}
        file = visit.store.home / f"{visit.name}.json"
        file.write_text(json.dumps({"keys": [key | {"expires": iso_time(seconds)}]}))
        visit.store.admin("provision", file)

    expire_in(3600)
    return lambda: expire_in(0)


@way(END_OF_POLICY)
def a_condition_on_the_time_ends(visit: Visit) -> Revocation:
    add_user(visit)
    end, wait = expiry(visit)
    visit.store.put_policy(visit.name, "end", deny("*", DateGreaterThanEquals={"aws:CurrentTime": end}))
    return wait


@way(END_OF_SESSION, is_global=True)
def the_key_of_all_sessions_is_rotated(visit: Visit) -> Revocation:
    assume_role(visit, visit.root.keys)
    return lambda: visit.store.admin("key", "rotate", "cairn/identity")


@way(END_OF_USER)
def the_user_is_suspended(visit: Visit) -> Revocation:
    add_user(visit)
    return lambda: visit.store.admin("user", "set", visit.name, "--suspended", "true")


@way(END_OF_USER)
def the_user_is_removed(visit: Visit) -> Revocation:
    add_user(visit)
    return lambda: visit.store.admin("user", "delete", visit.name)


@way(END_OF_USER)
def the_user_is_locked_out_in_the_console(visit: Visit) -> Revocation:
    add_user(visit)
    return visit.store.root_browser.post("revoke-access", {"name": visit.name}).send


@way(END_OF_USER)
def an_administrator_of_minio_disables_the_user(visit: Visit) -> Revocation:
    add_minio_user(visit)
    visit.store.put_policy(visit.name, "rights", *rights(visit))
    administrator = visit.store.add_minio_user(unique("administrator"))
    visit.store.set_minio_policy(administrator.access, "consoleAdmin")
    query = {"accessKey": visit.name, "status": "disabled"}
    return visit.store.client(administrator).minio("PUT", "set-user-status", query).send


@way(END_OF_KEY)
def the_key_is_deactivated(visit: Visit) -> Revocation:
    add_user(visit)
    key = {"UserName": visit.name, "AccessKeyId": visit.keys.access}
    return visit.root.action("iam:UpdateAccessKey", Status="Inactive", **key).send


@way(END_OF_KEY)
def the_key_is_deleted(visit: Visit) -> Revocation:
    add_user(visit)
    return lambda: visit.store.admin("access-key", "delete", visit.keys.access)


@way(END_OF_KEY)
def the_secret_is_replaced(visit: Visit) -> Revocation:
    add_minio_user(visit)
    visit.store.put_policy(visit.name, "rights", *rights(visit))
    document = {"secretKey": "a-longer-secret-than-the-one-before", "status": "enabled"}
    return visit.root.minio("PUT", "add-user", {"accessKey": visit.name}, document).send


@way(END_OF_POLICY)
def the_policy_is_deleted(visit: Visit) -> Revocation:
    add_user(visit)
    return visit.root.action("iam:DeleteUserPolicy", UserName=visit.name, PolicyName="rights").send


@way(END_OF_POLICY)
def a_denial_is_stored(visit: Visit) -> Revocation:
    add_user(visit)
    return lambda: visit.store.put_policy(visit.name, "end", deny("*"))


@way(END_OF_POLICY)
def a_denial_is_attached(visit: Visit) -> Revocation:
    add_user(visit)
    arn = add_managed_policy(visit, deny("*"))
    return visit.root.action("iam:AttachUserPolicy", UserName=visit.name, PolicyArn=arn).send


@way(END_OF_POLICY)
def a_boundary_is_set(visit: Visit) -> Revocation:
    add_user(visit)
    arn = add_managed_policy(visit, allow("s3:ListAllMyBuckets"))
    return visit.root.action("iam:PutUserPermissionsBoundary", UserName=visit.name, PermissionsBoundary=arn).send


@way(END_OF_POLICY)
def the_user_leaves_a_group(visit: Visit) -> Revocation:
    add_user_without_rights(visit)
    group = {"GroupName": visit.name}
    visit.root.call("iam:CreateGroup", **group)
    visit.root.call("iam:AttachGroupPolicy", PolicyArn=add_managed_policy(visit, *rights(visit)), **group)
    visit.root.call("iam:AddUserToGroup", UserName=visit.name, **group)
    return visit.root.action("iam:RemoveUserFromGroup", UserName=visit.name, **group).send


@way(END_OF_POLICY)
def the_user_joins_a_denied_group(visit: Visit) -> Revocation:
    add_user(visit)
    group = {"GroupName": visit.name}
    visit.root.call("iam:CreateGroup", **group)
    visit.root.call("iam:PutGroupPolicy", PolicyName="end", PolicyDocument=policy(deny("*")), **group)
    return visit.root.action("iam:AddUserToGroup", UserName=visit.name, **group).send


@way(END_OF_GRANT)
def a_policy_of_minio_is_replaced(visit: Visit) -> Revocation:
    add_minio_user(visit)
    visit.store.add_minio_policy(visit.name, *bucket_rights(visit))
    return lambda: visit.store.set_minio_policy(visit.name, "diagnostics")


@way(END_OF_GRANT)
def the_grant_is_revoked(visit: Visit) -> Revocation:
    add_grants(visit)
    return lambda: visit.store.admin("revoke", visit.name)


@way(END_OF_GRANT)
def the_policy_with_the_grants_is_deleted(visit: Visit) -> Revocation:
    add_grants(visit)
    return visit.root.action("iam:DeleteUserPolicy", UserName=visit.name, PolicyName="cairn-grants").send


@way(END_OF_GRANT)
def the_bucket_policy_is_deleted(visit: Visit) -> Revocation:
    add_user_without_rights(visit)
    for place in places(visit):
        visit.store.put_bucket_policy(place.name, iam_arn("user", visit.name), place.bucket_rights())
    return lambda: [visit.root.request("DELETE", place.name, {"policy": ""}).send() for place in places(visit)]


@way(Need.NO_SIGNATURE)
def public_access_is_blocked(visit: Visit) -> Revocation:
    visit.keys = ANONYMOUS
    visit.store.put_bucket_policy(visit.name, "*", visit.bucket_rights())
    switch = "<RestrictPublicBuckets>true</RestrictPublicBuckets>"
    document = f"<PublicAccessBlockConfiguration>{switch}</PublicAccessBlockConfiguration>"
    return lambda: visit.root.configure(visit.name, "publicAccessBlock", document)


@way(Need.NO_SIGNATURE)
def the_bucket_is_made_private(visit: Visit) -> Revocation:
    visit.keys = ANONYMOUS
    visit.store.put_bucket_policy(visit.name, "*", visit.bucket_rights())
    visit.store.admin("bucket", "public", visit.name)
    return lambda: visit.store.admin("bucket", "private", visit.name)


@way(END_OF_SESSION)
def older_sessions_of_the_role_are_denied(visit: Visit) -> Revocation:
    assume_role(visit, visit.root.keys)
    document = policy(deny("*", DateLessThan={"aws:TokenIssueTime": iso_time(60)}))
    return visit.root.action("iam:PutRolePolicy", RoleName=visit.name, PolicyName="end", PolicyDocument=document).send


@way(END_OF_SESSION)
def the_user_behind_the_session_is_suspended(visit: Visit) -> Revocation:
    visit.own_keys = visit.store.add_user(visit.name, allow("sts:AssumeRole"))
    assume_role(visit, visit.own_keys)
    return lambda: visit.store.admin("user", "set", visit.name, "--suspended", "true")


@way(END_OF_SESSION)
def the_identity_provider_is_deleted(visit: Visit) -> Revocation:
    provider, arn = add_provider(visit)
    role = visit.store.add_role(visit.name, *rights(visit), provider=arn)
    visit.keys = exchange_token(visit, provider, role, "guest")
    return visit.root.action("iam:DeleteOpenIDConnectProvider", OpenIDConnectProviderArn=arn).send


@way(KEY | Need.END_OF_KEY)
def a_manager_replaces_the_key(visit: Visit) -> Revocation:
    buckets = [place.name for place in places(visit)]
    visit.keys = visit.own_keys = visit.store.put_managed_user(visit.name, *buckets)
    return lambda: visit.store.put_managed_user(visit.name, *buckets)


@way(Need.SIGNATURE)
def a_manager_trusts_another_subject(visit: Visit) -> Revocation:
    provider, arn = add_provider(visit)

    def trust(subject: str) -> str:
        token = {"provider": arn.partition("/")[2], "subject": subject, "audience": "app"}
        return visit.store.put_managed(visit.name, {"token": token}, *(place.name for place in places(visit)))["arn"]

    role = trust("guest")
    assert not passes(lambda: exchange_token(visit, provider, role, "another")), "the role trusts every subject"
    visit.keys = exchange_token(visit, provider, role, "guest")
    return lambda: trust("another")


@way(Need.SIGNATURE)
def a_namespace_deletes_its_access(visit: Visit) -> Revocation:
    controller, _ = add_access(visit)

    def revoke() -> None:
        controller.api.delete(ACCESSES, "web/app")
        wait_until(lambda: "deleted access" in controller.log_file.read_text(), "the controller has deleted the user")

    return revoke


@way(Need.SIGNATURE)
def the_namespace_is_suspended(visit: Visit) -> Revocation:
    controller, _ = add_access(visit)
    return lambda: visit.store.admin("user", "set", f"{controller.name}.web", "--suspended", "true")


@way(Need.SIGNATURE)
def an_invalid_access_revokes_its_key(visit: Visit) -> Revocation:
    controller, entries = add_access(visit)
    spec = {"buckets": entries, "keyGeneration": 2, "revokeKeysBefore": 2} | MISTAKE
    return lambda: controller.apply(ACCESSES, "web/app", spec, "InvalidSpec")


@way(Need.SIGNATURE)
def an_invalid_access_gives_up_its_buckets(visit: Visit) -> Revocation:
    controller, _ = add_access(visit)

    def revoke() -> None:
        message = controller.apply(ACCESSES, "web/app", {"buckets": [{"name": "other"}]} | MISTAKE, "InvalidSpec")
        assert "the access has ended" in message, message

    return revoke


def keep_everything(visit: Visit) -> Revocation:
    add_user(visit)
    return lambda: None


def keep_public_access(visit: Visit) -> Revocation:
    visit.store.put_bucket_policy(visit.name, "*", visit.bucket_rights())
    return lambda: None


# Without a revocation, every door has to stay open for as long as the others wait.
CONTROLS = [
    Way("nothing ends", keep_everything, END_OF_USER),
    Way("nothing ends for anonymous callers", keep_public_access, Need.NO_SIGNATURE),
]
