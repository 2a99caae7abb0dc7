"""A cluster is backed up, loses its namespace, and comes back with another layout, as in the manual."""

import hashlib
import json
import random
import shutil
import sys
from pathlib import Path
from typing import Any

import yaml
from commands import run
from release import CHART, NAME, Object, Release, ReleaseTest, assert_stored, buckets, documented, store

BACKUP_KEYS = ("cairn-backup", "secret-of-the-backup")
# Objects that are stored in the metadata, in one stripe, and in several stripes.
SIZES = (0, 100, 40_000, 300_000, 9_000_000)
OTHER_LAYOUT = {"profile": "2+1", "groups": [{"name": "new", "replicas": 3, "drives": 2, "size": "10Gi"}]}


def fill(release: Release) -> tuple[str, str]:
    """Stores versions and a delete marker, and returns the keys of a new user who may read them."""
    s3 = release.s3()
    s3.create_bucket(Bucket="files")
    s3.put_bucket_versioning(Bucket="files", VersioningConfiguration={"Status": "Enabled"})
    for size in SIZES * 2:
        s3.put_object(Bucket="files", Key=f"of/{size}", Body=random.randbytes(size))
    s3.delete_object(Bucket="files", Key=f"of/{SIZES[-1]}")
    iam = release.iam()
    iam.create_user(UserName="reader")
    statement = {"Effect": "Allow", "Action": ["s3:Get*", "s3:List*"], "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.put_user_policy(UserName="reader", PolicyName="read", PolicyDocument=policy)
    key = iam.create_access_key(UserName="reader")["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def contents(s3: Any) -> Object:
    """Returns the buckets, and the versions and delete markers of `files` with the hashes of their bytes."""
    listing = s3.list_object_versions(Bucket="files")
    for version in listing["Versions"]:
        body = s3.get_object(Bucket="files", Key=version["Key"], VersionId=version["VersionId"])["Body"]
        version["sha256"] = hashlib.sha256(body.read()).hexdigest()
    return {"buckets": buckets(s3), "versions": listing["Versions"], "markers": listing["DeleteMarkers"]}


class LostNamespace(ReleaseTest):
    """The shared release is the other S3 server, which has the backup's bucket."""

    has_passed = False

    @classmethod
    def prepare(cls) -> Object:
        return {"dev": {"enabled": True}, "rootKeys": {"accessKey": BACKUP_KEYS[0], "secretKey": BACKUP_KEYS[1]}}

    def new_site(self, files: Path) -> Release:
        """Returns an empty namespace, for whose commands the operator has `files` at hand."""
        site = Release("site")
        self.addCleanup(site.remove)
        self.addCleanup(lambda: self.has_passed or print(site.diagnosis(), file=sys.stderr))
        shutil.copytree(files, site.directory.name, dirs_exist_ok=True)
        Path(site.directory.name, "helm").symlink_to(CHART.parent)
        return site

    def test_all_versions_and_users_come_back_onto_another_layout(self) -> None:
        self.release.s3(*BACKUP_KEYS).create_bucket(Bucket="backups", ObjectLockEnabledForBucket=True)
        values = yaml.safe_load("\n".join(documented("Back up", "yaml")))
        values["backup"]["endpoint"] = f"http://{NAME}.{self.release.namespace}:9000"
        safe = Path(self.release.directory.name)
        (safe / "secret-key").write_text(BACKUP_KEYS[1])
        (safe / "values.yaml").write_text(json.dumps(values))

        old = self.new_site(safe)
        old.install()
        old.healthy_status()
        keys = fill(old)
        before = contents(old.s3(*keys))
        old.shell(*documented("Back up"))
        shutil.copy(Path(old.directory.name, "master.key"), safe)
        store(old.s3(), "after-the-backup")
        old.kubectl("delete", "statefulsets,deployments", "--all")
        old.kubectl("delete", "pods", "--all", "--now")
        run("kubectl", "delete", "namespace", old.namespace)

        for section, added in yaml.safe_load("\n".join(documented("Restore", "yaml"))).items():
            values.setdefault(section, {}).update(added)
        (safe / "values.yaml").write_text(json.dumps(values | {"storage": OTHER_LAYOUT}))
        new = self.new_site(safe)
        new.shell(*documented("Restore"))
        new.wait_for_pods()
        self.assertEqual(contents(new.s3(*keys)), before)
        self.assertIn("promote", run(*new.helm_command("get", "notes", NAME)))

        # The values of the restore stay, and do not undo later writes when the metadata pods restart.
        store(new.s3(), "after-the-restore")
        run(*new.admin_command("promote"))
        new.values = json.loads(run(*new.helm_command("get", "values", NAME, "--output=json")))
        new.upgrade(meta={"podAnnotations": {"restarted": "once"}})
        assert_stored(new.s3(), "after-the-restore")
        run(*new.admin_command("backup", "verify", "--wait"))
        new.healthy_status()
        self.has_passed = True
