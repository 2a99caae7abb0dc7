"""What the API server enforces by itself: the schemas, and the rights of the controller and of the teams."""

import json

import pages
from case import ControllerTest
from commands import run
from control_plane import Rejected
from installation import NAMESPACE, Object, helm
from team import ACCESS, BUCKET, Team, eventually

PHOTOS = [{"name": "photos"}]


class Schemas(ControllerTest):
    def test_bad_input_is_refused_with_the_field_or_the_cure(self) -> None:
        cases = [
            (BUCKET, {"bucketName": "Photos"}, "spec.bucketName.*only lower-case letters"),
            (BUCKET, {"bucketName": "x" * 64}, "spec.bucketName"),
            (BUCKET, {"versioned": True}, "unknown field"),
            *[(BUCKET, {"quota": {"size": size}}, "such as 10Gi") for size in ("lots", "500m", "-1Gi", "1 GB")],
            *[(BUCKET, {"quota": {"size": size}}, "spec.quota.size") for size in (-1, 1.5)],
            (BUCKET, {"lock": {"days": 1}}, "needs mode, and either days or years"),
            (BUCKET, {"lock": {"mode": "compliance", "days": 1, "years": 1}}, "either days or years"),
            (BUCKET, {"lock": {}, "versioning": False}, "lock needs versioning"),
            (BUCKET, {"expiry": [{"prefix": "tmp/"}]}, "a rule needs days"),
            (BUCKET, {"expiry": [{"days": 0}]}, r"spec.expiry\[0\].days"),
            (BUCKET, {"expiry": [{"days": 1, "keepVersions": 1}]}, "keepVersions needs noncurrentDays"),
            (BUCKET, {"expiry": [{"days": 1}] * 101}, "at most 100"),
            (BUCKET, {"cors": [{"allowedOrigins": ["*"], "allowedMethods": ["PATCH"]}]}, "allowedMethods"),
            (BUCKET, {"shareWith": [{"namespace": "*"}]}, r"spec.shareWith\[0\].namespace"),
            (BUCKET, {"shareWith": [{"namespace": "a"}] * 2}, "Duplicate value"),
            (ACCESS, {}, "spec.buckets: Required"),
            (ACCESS, {"buckets": []}, "at least 1"),
            (ACCESS, {"buckets": PHOTOS * 33}, "at most 32"),
            (ACCESS, {"buckets": [{"name": "a", "bucketName": "abc"}]}, "give either name"),
            (ACCESS, {"buckets": [{"namespace": "a", "bucketName": "abc"}]}, "namespace needs name"),
            (ACCESS, {"buckets": [{"name": "a", "access": "admin"}]}, "supported values"),
            (ACCESS, {"buckets": PHOTOS, "revokeKeysBefore": 2}, "would revoke the key in the Secret"),
            (ACCESS, {"buckets": PHOTOS, "serviceAccount": "*"}, "spec.serviceAccount"),
            (ACCESS, {"buckets": PHOTOS, "secret": {"name": "../other"}}, "spec.secret.name"),
            (ACCESS, {"buckets": PHOTOS, "secret": {"names": {"accessKey": "A B"}}}, "spec.secret.names.accessKey"),
        ]
        for number, (kind, spec, message) in enumerate(cases):
            with self.subTest(spec), self.assertRaisesRegex(Rejected, message):
                self.web.create(kind, f"case-{number}", **spec)

    def test_changes_that_cannot_take_effect_are_refused(self) -> None:
        self.web.create(BUCKET, "photos", lock={})
        self.web.create(ACCESS, "photos", buckets=PHOTOS, keyGeneration=3, revokeKeysBefore=2)
        for kind, change, message in (
            (BUCKET, {"bucketName": "other"}, "cannot be renamed"),
            (BUCKET, {"controller": "other"}, "controller cannot change"),
            (BUCKET, {"lock": None}, "cannot be turned off"),
            (ACCESS, {"controller": "other"}, "controller cannot change"),
            (ACCESS, {"keyGeneration": 2}, "cannot be lowered"),
            (ACCESS, {"revokeKeysBefore": None}, "cannot be lowered"),
        ):
            with self.subTest(change), self.assertRaisesRegex(Rejected, message):
                self.web.change(kind, "photos", **change)
        with self.assertRaisesRegex(Rejected, "cannot be turned off"):
            self.api.call("PATCH", self.web.path(BUCKET, "photos"), {"spec": None})

    def test_examples_of_the_manual_are_valid(self) -> None:
        examples = [block.text for block in pages.code_blocks(pages.DOCS / "use/kubernetes.md")]
        documents = [example for example in examples if example.startswith("apiVersion")]
        for namespace in ("web", "analytics"):
            Team(self.api, namespace)
        run("kubectl", "create", "--dry-run=server", "--filename=-", stdin="---\n".join(documents))


class Rights(ControllerTest):
    def is_allowed(self, user: str, verb: str, resource: str, namespace: str) -> bool:
        plural, _, subresource = resource.partition("/")
        group = "cairn.internal" if plural.startswith("bucket") else ""
        request = {"verb": verb, "group": group, "resource": plural, "subresource": subresource, "namespace": namespace}
        review: Object = {"spec": {"user": user, "resourceAttributes": request}}
        return self.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["status"]["allowed"]

    def test_controller_only_writes_secrets_and_only_in_its_namespaces(self) -> None:
        notes = helm(self.controller.release, self.controller.values)
        self.assertIn("belong to the release cairn in the namespace store", notes)
        user = f"system:serviceaccount:{NAMESPACE}:{self.controller.release}-controller"
        eventually(lambda: self.is_allowed(user, "create", "secrets", self.web.name), "the rights are in effect")
        denied = [(verb, "secrets", self.web.name) for verb in ("get", "list", "watch", "patch", "delete")]
        denied += [(verb, "secrets", NAMESPACE) for verb in ("create", "update")]
        denied += [(verb, "buckets", self.web.name) for verb in ("create", "update", "delete")]
        self.assertEqual([request for request in denied if self.is_allowed(user, *request)], [])
        with self.assertRaisesRegex(AssertionError, "name would change"):
            helm(self.controller.release, self.controller.values | {"name": "other"})

    def test_editor_writes_resources_but_no_status_and_viewer_only_reads(self) -> None:
        for role in ("edit", "view"):
            self.web.kubectl("create", "rolebinding", role, f"--clusterrole={role}", f"--user={role}")
        for plural in ("buckets", "bucketaccesses"):
            for request in (("edit", "create", plural), ("edit", "watch", plural), ("view", "list", plural)):
                eventually(lambda request=request: self.is_allowed(*request, self.web.name), json.dumps(request))
            self.assertFalse(self.is_allowed("edit", "update", f"{plural}/status", self.web.name))
            self.assertFalse(self.is_allowed("edit", "list", plural, self.shop.name))
            self.assertFalse(self.is_allowed("view", "create", plural, self.web.name))
