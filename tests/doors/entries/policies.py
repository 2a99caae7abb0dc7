"""Ways in which rights reach a caller. Each function returns keys that have the rights of `Visit.statements`."""

import json
import zipfile
from pathlib import Path

import controller
from client import Keys
from store import Store, allow, iam_arn, policy, unique
from visit import Visit

EVERYTHING = allow("s3:* kms:* sts:*")


def by_role(visit: Visit) -> Keys:
    role = visit.store.add_role(unique("role"), *visit.statements)
    return visit.root.call("sts:AssumeRole", RoleArn=role, RoleSessionName="test").keys()


def by_session_policy(visit: Visit) -> Keys:
    client = visit.store.client(visit.store.add_user(unique("user"), EVERYTHING))
    return client.call("sts:AssumeRole", Policy=policy(*visit.statements)).keys()


def by_key_policy(visit: Visit) -> Keys:
    name = unique("user")
    visit.store.add_user(name, EVERYTHING)
    return visit.root.call("iam:CreateAccessKey", UserName=name, PolicyDocument=policy(*visit.statements)).keys()


def by_bucket_policy(visit: Visit) -> Keys:
    name = unique("user")
    on_keys = [statement for statement in visit.statements if statement["Action"][0].startswith("kms:")]
    keys = visit.store.add_user(name, *on_keys)
    on_bucket = (statement for statement in visit.statements if statement not in on_keys)
    visit.store.put_bucket_policy(visit.name, iam_arn("user", name), *on_bucket)
    return keys


def by_minio_policy(visit: Visit) -> Keys:
    name = unique("user")
    keys = visit.store.add_minio_user(name)
    visit.store.add_minio_policy(name, *visit.statements)
    return keys


def beside_minio_policy(visit: Visit) -> Keys:
    name = unique("user")
    keys = visit.store.add_user(name, *visit.statements)
    visit.store.add_minio_policy(name, allow("s3:GetObject s3:PutObject", "arn:aws:s3:::unrelated/*"))
    return keys


def by_service_account(visit: Visit) -> Keys:
    name = unique("user")
    client = visit.store.client(visit.store.add_minio_user(name))
    visit.store.put_policy(name, "rights", EVERYTHING)
    keys = Keys(unique("key"), "secret-of-the-key")
    # Python's `MinioAdmin` sends a policy without statements in this form.
    key_policy = json.loads(policy(*visit.statements)) if visit.statements else {"Statement": []}
    document = {"accessKey": keys.access, "secretKey": keys.secret, "policy": key_policy}
    client.minio("PUT", "add-service-account", None, document).send()
    return keys


def write_export(store: Store, **files: str) -> Path:
    path = store.home / unique("export")
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, text in files.items():
            archive.writestr(f"iam-assets/{name}.json", text)
    return path


def by_import(visit: Visit) -> Keys:
    keys = Keys(unique("user"), "secret-of-the-user")
    export = write_export(
        visit.store,
        policies=f'{{"{keys.access}": {policy(*visit.statements)}}}',
        users=json.dumps({keys.access: {"secretKey": keys.secret, "status": "enabled"}}),
        user_mappings=json.dumps({keys.access: {"policy": keys.access}}),
    )
    # The exit code 2 reports the users of earlier exports, which this one lacks.
    visit.store.admin("import", "identities", export, exit_codes=(0, 2))
    return keys


def typed_folder(visit: Visit) -> str:
    """Returns the source's folder without its slash, as people type it."""
    return visit.source_folder.removesuffix("/")


def by_grant(visit: Visit) -> Keys:
    name = unique("user")
    keys = visit.store.add_user(name)
    visit.store.admin("grant", name, visit.path(typed_folder(visit)), "--write")
    return keys


def by_manager(visit: Visit) -> Keys:
    return visit.store.put_managed_user(unique("user"), visit.name, folder=typed_folder(visit))


def by_controller(visit: Visit) -> Keys:
    entry = {"bucketName": visit.name, "folder": typed_folder(visit), "access": "write"}
    with controller.running(visit.store, visit.name) as running:
        return running.add_access("web/app", [entry])


def by_console_grant(visit: Visit) -> Keys:
    name = unique("user")
    keys = visit.store.add_user(name)
    fields = {"prefix": typed_folder(visit), "name": name, "level": "write"}
    visit.store.root_browser.post("give-access", {"bucket": visit.name}, **fields).send()
    return keys


def by_new_person(visit: Visit) -> Keys:
    name = unique("user")
    fields = {"name": name, "bucket": visit.name, "folder": typed_folder(visit), "level": "write"}
    visit.store.root_browser.post("add-person", {}, **fields).send()
    return visit.root.call("iam:CreateAccessKey", UserName=name).keys()
