"""The kind Bucket: its settings, its name, the limits of its namespace, and its deletion."""

import secrets
import urllib.error

import pages
from case import ControllerTest
from loopback import HTTP
from team import ACCESS, BUCKET, eventually, outcome

MANUAL = pages.DOCS / "use/kubernetes.md"


class Buckets(ControllerTest):
    def is_public(self, bucket: str) -> bool:
        try:
            with HTTP.open(f"{self.store.endpoint}/{bucket}/object"):
                return True
        except urllib.error.HTTPError as error:
            self.assertEqual(error.code, 403)
            return False

    def test_kubectl_shows_what_is_ready_and_what_is_wrong(self) -> None:
        self.controller.deploy()
        example, _, table = pages.code_blocks(MANUAL, "A bucket and a key")
        self.web.kubectl("apply", "--filename=-", stdin=example.text)
        self.web.kubectl("wait", "--for=condition=Ready", "--timeout=2m", "bucket/photos", "bucketaccess/photos")

        def without_age(text: str) -> list[list[str]]:
            return [line.split()[:-1] for line in text.splitlines() if line]

        expected = without_age(table.text.replace("web-", f"{self.web.name}-"))
        self.assertCountEqual(without_age(self.web.kubectl("get", "cairn")), expected)

        self.web.create(ACCESS, "early", buckets=[{"name": "later"}])
        self.web.wait(ACCESS, "early", "BucketNotFound")
        self.assertRegex(self.web.kubectl("get", "cairn", "--output=wide"), "early .* False +BucketNotFound .*later")
        self.controller.wait_for_pass()
        self.assertRegex(self.web.kubectl("describe", "bucketaccess/early"), "Events:(?s:.*)Warning +BucketNotFound")
        self.assertEqual(self.web.events(ACCESS, "early"), [("Warning", "BucketNotFound")])
        self.assertEqual(self.web.names("Secret"), ["photos"])
        self.web.create(BUCKET, "later")
        self.assertEqual(self.web.application("early").read(), "NoSuchKey")

        self.web.create(BUCKET, "x" * 63)
        self.assertIn("spec.bucketName", self.web.wait(BUCKET, "x" * 63, "InvalidSpec")["conditions"][0]["message"])
        self.web.create(BUCKET, "cors", cors=[{"allowedOrigins": ["https://*.*.invalid"], "allowedMethods": ["GET"]}])
        self.web.wait(BUCKET, "cors", "Refused")

        def objects() -> list[object]:
            return [self.web.get(kind, "")["items"] for kind in (BUCKET, ACCESS, "Secret", "Event")]

        self.controller.wait_for_pass()
        settled = objects()
        self.controller.wait_for_pass()
        self.assertEqual(objects(), settled)

    def test_settings_follow_the_resource(self) -> None:
        self.controller.deploy()
        app = self.web.provide(
            "photos",
            lock={"mode": "governance", "days": 30},
            quota={"size": "1Ki", "objects": 100},
            expiry=[{"prefix": "tmp/", "days": 7, "uploadDays": 2}, {"noncurrentDays": 5, "keepVersions": 3}],
            cors=[{"allowedOrigins": ["https://app.invalid"], "allowedMethods": ["PUT"], "maxAgeSeconds": 60}],
        )
        s3, bucket = self.root(), {"Bucket": app.bucket}
        self.assertEqual(s3.get_bucket_versioning(**bucket)["Status"], "Enabled")
        lock = s3.get_object_lock_configuration(**bucket)["ObjectLockConfiguration"]
        self.assertEqual(lock["Rule"]["DefaultRetention"], {"Mode": "GOVERNANCE", "Days": 30})
        first, second = s3.get_bucket_lifecycle_configuration(**bucket)["Rules"]
        self.assertEqual((first["Filter"], first["Expiration"]), ({"Prefix": "tmp/"}, {"Days": 7}))
        self.assertEqual(first["AbortIncompleteMultipartUpload"], {"DaysAfterInitiation": 2})
        self.assertEqual(second["NoncurrentVersionExpiration"], {"NoncurrentDays": 5, "NewerNoncurrentVersions": 3})
        [cors] = s3.get_bucket_cors(**bucket)["CORSRules"]
        self.assertEqual((cors["AllowedOrigins"], cors["MaxAgeSeconds"]), (["https://app.invalid"], 60))
        self.assertEqual((app.write(), app.write(body=bytes(2048))), ("OK", "QuotaExceeded"))
        self.assertEqual(outcome(app.s3.delete_bucket_lifecycle, **bucket), "AccessDenied")

        self.web.change(BUCKET, "photos", lock={"mode": None, "days": None}, quota=None, expiry=None, cors=None)
        self.web.wait(BUCKET, "photos")
        self.assertNotIn("Rule", s3.get_object_lock_configuration(**bucket)["ObjectLockConfiguration"])
        self.assertEqual(outcome(s3.get_bucket_lifecycle_configuration, **bucket), "NoSuchLifecycleConfiguration")
        self.assertEqual(outcome(s3.get_bucket_cors, **bucket), "NoSuchCORSConfiguration")
        self.assertEqual(app.write(body=bytes(2048)), "OK")

    def test_deletion_keeps_the_data_for_the_same_namespace_only(self) -> None:
        self.controller.deploy()
        app = self.web.provide("photos")
        self.assertEqual(app.write(), "OK")
        self.root().create_bucket(Bucket=f"{self.shop.name}-of-root")
        self.shop.create(BUCKET, "of-root")
        self.shop.wait(BUCKET, "of-root", "BucketNameTaken")

        self.web.delete(BUCKET, "photos")
        self.web.wait(ACCESS, "photos", "BucketNotFound")
        self.assertEqual(app.read(), "AccessDenied")
        self.shop.create(BUCKET, "photos", bucketName=app.bucket, expiry=[{"days": 1}])
        self.shop.create(ACCESS, "photos", buckets=[{"name": "photos"}])
        self.shop.wait(BUCKET, "photos", "BucketNameTaken")
        self.shop.wait(ACCESS, "photos", "BucketNotFound")
        rules = outcome(self.root().get_bucket_lifecycle_configuration, Bucket=app.bucket)
        self.assertEqual((rules, self.shop.names("Secret")), ("NoSuchLifecycleConfiguration", []))

        self.web.create(BUCKET, "photos")
        self.web.wait(ACCESS, "photos")
        self.assertEqual(app.read(), "OK")
        self.web.create(BUCKET, "second", bucketName=app.bucket)
        self.web.wait(BUCKET, "second", "BucketNameTaken")

    def test_bucket_is_public_only_while_administrator_and_resource_agree(self) -> None:
        self.controller.deploy(namespaceLimits={self.web.name: {"public": True}})
        allowed, other = (team.provide("site", publicRead=True) for team in (self.web, self.shop))
        self.assertEqual((allowed.write(), other.write()), ("OK", "OK"))
        self.web.wait(BUCKET, "site")
        self.shop.wait(BUCKET, "site", "PublicAccessNotAllowed")
        self.assertEqual((self.is_public(allowed.bucket), self.is_public(other.bucket)), (True, False))
        self.assertEqual(outcome(other.s3.put_bucket_acl, Bucket=other.bucket, ACL="public-read"), "AccessDenied")
        outcome(other.s3.put_object, Bucket=other.bucket, Key="object", ACL="public-read")
        self.assertFalse(self.is_public(other.bucket))

        self.controller.deploy(namespaceLimits={self.shop.name: {"public": True}})
        self.web.wait(BUCKET, "site", "PublicAccessNotAllowed")
        self.shop.wait(BUCKET, "site")
        self.assertEqual((self.is_public(allowed.bucket), self.is_public(other.bucket)), (False, True))
        self.shop.delete(BUCKET, "site")
        eventually(lambda: not self.is_public(other.bucket), "the kept bucket is private")

    def test_limits_hold_for_each_namespace_and_take_nothing_away(self) -> None:
        self.controller.deploy(limits={"buckets": 1, "accesses": 1, "quota": "1MiB"})
        app = self.web.provide("first")
        self.web.create(BUCKET, "extra")
        self.web.create(ACCESS, "extra", buckets=[{"name": "first"}])
        for kind in (BUCKET, ACCESS):
            self.web.wait(kind, "extra", "LimitReached")
        self.assertEqual((app.write(), app.write("large", body=bytes(2 << 20))), ("OK", "QuotaExceeded"))

        self.shop.provide("first")
        self.shop.delete(BUCKET, "first")
        self.shop.create(BUCKET, "extra")
        self.shop.wait(BUCKET, "extra", "LimitReached")

        self.controller.deploy(limits={"buckets": 0, "accesses": 0, "quota": "none"})
        self.controller.wait_for_pass()
        self.assertEqual([self.web.reason(kind, "first") for kind in (BUCKET, ACCESS)], ["Ready", "Ready"])
        self.assertEqual(app.write("large", body=bytes(2 << 20)), "OK")

    def test_objects_and_requests_are_limited_even_while_no_resource_is_valid(self) -> None:
        self.controller.deploy()
        app = self.web.provide("photos")
        self.web.change(BUCKET, "photos", expiry=[{"prefix": "x" * 1000, "days": 1}] * 100)
        self.web.wait(BUCKET, "photos", "InvalidSpec")
        self.controller.deploy(limits={"objects": 0})
        eventually(lambda: app.write(secrets.token_hex()) == "QuotaExceeded", "the limit on objects holds")

        self.controller.deploy(limits={"objects": "none", "requestsPerSecond": 1})
        statuses = []
        app.s3.meta.events.register(
            "response-received", lambda parsed_response, **_: statuses.append(str(parsed_response))
        )
        eventually(
            lambda: app.write(secrets.token_hex()) == "OK" and "SlowDown" in str(statuses), "only the rate holds"
        )

    def test_default_names_are_protected_and_doubtful_prefixes_draw_a_warning(self) -> None:
        self.controller.deploy()
        self.web.create(BUCKET, "theirs", bucketName=f"{self.shop.name}-orders")
        self.web.wait(BUCKET, "theirs", "BucketNameTaken")

        self.shop.create(BUCKET, "orders", expiry=[{"prefix": "/tmp/*", "days": 1}])
        self.shop.create(ACCESS, "orders", buckets=[{"name": "orders", "folder": "${USER}"}])
        for kind, advice in (BUCKET, 'you may mean "tmp/"'), (ACCESS, "variables are not expanded"):
            self.assertIn(advice, self.shop.wait(kind, "orders")["conditions"][0]["message"])
            warning = ("Warning", "DoubtfulPrefix")
            eventually(lambda kind=kind, warning=warning: warning in self.shop.events(kind, "orders"), "an event warns")

    def test_controllers_leave_the_resources_and_keys_of_others_alone(self) -> None:
        self.controller.deploy(namespaces=[self.web.name])
        named = self.installation(namespaces=[self.web.name], namedOnly=True)
        named.deploy()
        self.shop.create(BUCKET, "unserved")
        self.web.create(BUCKET, "named", controller=named.name)
        app = self.web.provide("photos")
        self.assertEqual(self.web.wait(BUCKET, "named")["controller"], named.name)
        self.assertEqual(self.web.wait(BUCKET, "photos")["controller"], self.controller.name)
        named.wait_for_pass()
        self.assertEqual(app.write(), "OK")
        self.assertNotIn("status", self.shop.get(BUCKET, "unserved"))

        cluster_id = self.api.call("GET", "/api/v1/namespaces/kube-system")["metadata"]["uid"][:8]
        self.controller.deploy(clusterId="rebuilt")
        self.assertIn(cluster_id, self.web.wait(BUCKET, "photos", "NameInUse")["conditions"][0]["message"])
        self.assertEqual(app.read(), "OK")
        self.controller.deploy(clusterId=cluster_id)
        self.web.wait(BUCKET, "photos")
        self.assertEqual(self.web.application("photos").variables, app.variables)

        self.controller.deploy(namespaces=[self.shop.name])
        eventually(lambda: app.read() == "AccessDenied", "the namespace has lost its buckets")
        self.web.delete(ACCESS, "photos")
        app.wait_for_revocation()
