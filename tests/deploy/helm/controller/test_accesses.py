"""The kind BucketAccess: its grants, its Secret, its keys and its role."""

import base64
import shlex

import pages
from case import AUDIENCE, ControllerTest
from control_plane import ISSUER
from installation import service_account_token
from load import Load
from team import ACCESS, BUCKET, Application, Team, eventually, outcome

MANUAL = pages.DOCS / "use/kubernetes.md"
PHOTOS = [{"name": "photos"}]


class Grants(ControllerTest):
    def test_namespace_reaches_another_bucket_only_as_far_as_the_owner_shares_it(self) -> None:
        datasets = f"datasets-{self.shop.name}"
        self.root().create_bucket(Bucket=datasets)
        self.controller.deploy(shares=[{"bucket": datasets, "namespace": self.shop.name}])
        web, shop = (team.provide("photos") for team in (self.web, self.shop))
        for app, other in ((web, shop), (shop, web)):
            self.assertEqual(app.write(), "OK")
            self.assertEqual({app.read(bucket=other.bucket), app.write(bucket=other.bucket)}, {"AccessDenied"})
            self.assertEqual(outcome(app.s3.create_bucket, Bucket=f"{app.bucket}-more"), "AccessDenied")

        foreign = {"name": "photos", "namespace": self.web.name}
        self.shop.create(ACCESS, "reader", buckets=[foreign])
        self.shop.create(ACCESS, "writer", buckets=[foreign | {"access": "write"}])
        self.shop.create(ACCESS, "by-name", buckets=[{"bucketName": web.bucket}])
        for name in ("reader", "writer", "by-name"):
            self.shop.wait(ACCESS, name, "BucketNotShared")
        self.assertEqual(self.shop.names("Secret"), ["photos"])

        self.web.change(BUCKET, "photos", shareWith=[{"namespace": self.shop.name}])
        reader = self.shop.application("reader")
        self.assertEqual((reader.read(), reader.write()), ("OK", "AccessDenied"))
        self.assertEqual(self.shop.reason(ACCESS, "writer"), "BucketNotShared")
        self.web.change(BUCKET, "photos", shareWith=[{"namespace": self.shop.name, "access": "write"}])
        writer = self.shop.application("writer")
        self.assertEqual((writer.write("theirs"), web.read("theirs")), ("OK", "OK"))

        self.web.change(BUCKET, "photos", shareWith=None)
        for name, app in (("reader", reader), ("writer", writer)):
            self.shop.wait(ACCESS, name, "BucketNotShared")
            self.assertEqual(app.read("theirs"), "AccessDenied")

        for team in (self.web, self.shop):
            team.create(ACCESS, "datasets", buckets=[{"bucketName": datasets}])
        self.web.wait(ACCESS, "datasets", "BucketNotShared")
        analyst = self.shop.application("datasets")
        self.assertEqual((analyst.read(), analyst.write()), ("NoSuchKey", "AccessDenied"))

    def assume(self, role: str, team: Team, account: str) -> dict[str, str]:
        """Returns the variables with temporary keys for a service account, or nothing if Cairn denies them."""
        token = service_account_token(self.api, team.name, account, AUDIENCE)
        sts = self.root("sts")
        try:
            keys = sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="pod", WebIdentityToken=token)
        except sts.exceptions.ClientError as error:
            self.assertEqual(error.response["Error"]["Code"], "AccessDenied")
            return {}
        names = {
            "AccessKeyId": "ACCESS_KEY_ID",
            "SecretAccessKey": "SECRET_ACCESS_KEY",
            "SessionToken": "SESSION_TOKEN",
        }
        return {f"AWS_{variable}": keys["Credentials"][field] for field, variable in names.items()}

    def test_only_the_named_service_account_gets_the_role_and_loses_it_with_the_resource(self) -> None:
        self.controller.deploy()
        self.web.create(BUCKET, "photos")
        self.web.create(ACCESS, "app", serviceAccount="app", buckets=[{"name": "photos", "access": "write"}])
        self.web.wait(ACCESS, "app", "PodIdentityDisabled")

        self.controller.deploy(issuer=ISSUER)
        self.web.wait(ACCESS, "app", "ServiceAccountNotFound")
        for team, account in ((self.web, "app"), (self.web, "other"), (self.shop, "app")):
            team.kubectl("create", "serviceaccount", account)
        role = self.web.wait(ACCESS, "app")["roleArn"]
        variables = self.web.secret("app")
        self.assertEqual(variables["AWS_ROLE_ARN"], role)
        self.assertEqual(("AWS_ACCESS_KEY_ID" in variables, self.keys(self.web)), (False, []))
        self.assertEqual((self.assume(role, self.web, "other"), self.assume(role, self.shop, "app")), ({}, {}))
        app = Application(variables | self.assume(role, self.web, "app"))
        self.assertEqual(app.write(), "OK")

        self.web.delete(ACCESS, "app")
        eventually(lambda: app.read() != "OK", "the temporary keys have ended")


class Secrets(ControllerTest):
    def test_secret_has_the_chosen_names_and_comes_back_with_the_same_key(self) -> None:
        self.controller.deploy()
        app = self.web.provide("photos")
        entries = {"AWS_ENDPOINT_URL": self.store.endpoint, "BUCKET_NAME": f"{self.web.name}-photos"}
        regions = dict.fromkeys(("AWS_REGION", "AWS_DEFAULT_REGION"), "us-east-1")
        keys = {name: app.variables[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
        ca = {"ca.crt": self.api.certificate.read_text()}
        self.assertEqual(app.variables, entries | regions | keys | ca | {"AWS_S3_FORCE_PATH_STYLE": "true"})

        [example] = pages.code_blocks(MANUAL, "The Secret")
        self.web.kubectl("apply", "--filename=-", stdin=example.text)
        self.web.wait(ACCESS, "reporter")
        chosen = self.web.secret("reporter-s3")
        keys = {"AWS_ACCESS_KEY_ID": chosen.pop("S3_KEY"), "AWS_SECRET_ACCESS_KEY": chosen.pop("S3_SECRET")}
        buckets = {"BUCKET_NAME": f"{self.web.name}-reports", "PHOTOS_BUCKET": app.bucket}
        self.assertEqual(chosen, regions | ca | buckets | {"S3_URL": self.store.endpoint, "STORAGE_BACKEND": "s3"})
        reporter = Application(entries | buckets | keys)
        self.assertEqual({reporter.write(), app.write("public/a"), app.write("public-not")}, {"OK"})
        self.assertEqual(reporter.read("public/a", app.bucket), "OK")
        denied = {reporter.read("public-not", app.bucket), reporter.write("public/a", app.bucket)}
        self.assertEqual(denied, {"AccessDenied"})

        self.web.delete("Secret", "photos")
        eventually(lambda: self.web.secret("photos") == app.variables, "the deleted Secret is back")
        self.controller.wait_for_pass()
        self.api.call("PATCH", self.web.path("Secret", "photos"), {"data": {"AWS_SECRET_ACCESS_KEY": None}})
        eventually(lambda: self.web.secret("photos") == app.variables, "the edited Secret is restored")

        self.web.change(ACCESS, "photos", secret={"labels": {"team": "web"}, "annotations": {"note": "kept"}})
        self.web.wait(ACCESS, "photos")
        metadata = self.web.get("Secret", "photos")["metadata"]
        self.assertEqual((metadata["labels"]["team"], metadata["annotations"]["note"]), ("web", "kept"))
        public = [self.controller.log(), self.web.get(ACCESS, "photos"), self.web.get("Event", ""), metadata]
        self.assertNotIn(app.variables["AWS_SECRET_ACCESS_KEY"], str(public))

    def test_secret_of_somebody_else_is_never_overwritten(self) -> None:
        def create_foreign_secret() -> None:
            data = {"password": base64.b64encode(b"theirs").decode()}
            self.api.call("POST", self.web.path("Secret"), {"metadata": {"name": "photos"}, "data": data})

        self.controller.deploy()
        create_foreign_secret()
        self.web.create(BUCKET, "photos")
        self.web.create(ACCESS, "photos", buckets=PHOTOS)
        self.web.wait(ACCESS, "photos", "SecretConflict")
        self.assertEqual(self.web.secret("photos"), {"password": "theirs"})

        self.web.delete("Secret", "photos")
        app = self.web.application("photos")
        self.web.create(ACCESS, "second", buckets=PHOTOS, secret={"name": "photos"})
        self.web.wait(ACCESS, "second", "SecretConflict")
        self.assertEqual(self.web.secret("photos"), app.variables)

        self.controller.kill()
        self.web.delete("Secret", "photos")
        create_foreign_secret()
        self.web.change(ACCESS, "photos", keyGeneration=2)
        self.controller.start()
        self.web.wait(ACCESS, "photos", "SecretConflict")
        self.assertEqual(self.web.secret("photos"), {"password": "theirs"})

        self.web.change(ACCESS, "photos", secret={"name": "free", "labels": {"not a label": "x"}})
        self.assertIn("not a label", self.web.wait(ACCESS, "photos", "SecretNotWritten")["conditions"][0]["message"])
        self.web.change(ACCESS, "photos", secret={"labels": None})
        self.assertEqual(self.web.application("photos").read(), "NoSuchKey")


class Keys(ControllerTest):
    def test_old_key_works_until_it_is_revoked_and_deletion_revokes_all(self) -> None:
        self.controller.deploy()
        old = self.web.provide("photos")

        [recipe] = pages.code_blocks(MANUAL, "Rotate a key")
        rotate, wait, _restart, revoke = (shlex.split(line)[1:] for line in recipe.text.splitlines())
        with Load(old.s3, old.bucket, clients=1) as load:
            self.web.kubectl(*rotate)
            self.web.kubectl(*wait, "--timeout=2m")
            new = Application(self.web.secret("photos"))
            load.wait_for_requests(5)
        load.assert_nothing_failed()
        self.assertEqual(old.write(), "OK")
        self.assertNotEqual(new.variables["AWS_SECRET_ACCESS_KEY"], old.variables["AWS_SECRET_ACCESS_KEY"])
        self.assertEqual((old.read(), new.read(), self.web.wait(ACCESS, "photos")["oldKeys"]), ("OK", "OK", 1))

        with Load(new.s3, new.bucket, clients=1) as load:
            self.web.kubectl(*revoke)
            self.web.wait(ACCESS, "photos")
            load.wait_for_requests(5)
        load.assert_nothing_failed()
        self.assertEqual((old.read(), self.web.wait(ACCESS, "photos")["oldKeys"]), ("InvalidAccessKeyId", 0))
        eventually(lambda: ("Normal", "KeysRevoked") in self.web.events(ACCESS, "photos"), "an event reports that")

        # No pass sees the deletion.
        self.controller.kill()
        self.web.delete(ACCESS, "photos")
        self.web.create(ACCESS, "photos", buckets=PHOTOS, keyGeneration=2)
        self.controller.start()
        successor = self.web.application("photos")
        new.wait_for_revocation()
        self.assertEqual(successor.read(), "OK")

        self.web.delete(ACCESS, "photos")
        successor.wait_for_revocation()
        eventually(lambda: not self.web.names("Secret") and not self.users(self.web), "Secret and user are gone")

    def test_deleted_namespace_loses_its_keys_but_not_its_data(self) -> None:
        self.controller.deploy()
        app = self.web.provide("photos")
        self.assertEqual(app.write(), "OK")
        self.web.kubectl("delete", "namespace", self.web.name, "--timeout=2m")
        app.wait_for_revocation()

        again = Team(self.api, self.web.name)
        # The namespace has taken the controller's RoleBinding along.
        self.controller.deploy()
        self.assertEqual(again.provide("photos").read(), "OK")
