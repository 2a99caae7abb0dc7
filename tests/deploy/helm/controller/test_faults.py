"""A controller that is killed at any step, and servers that are away or respond in part."""

import dataclasses
import itertools
import json
import threading
import urllib.error
from collections.abc import Callable
from urllib.parse import parse_qsl, urlencode

from case import ControllerTest
from control_plane import ISSUER
from loopback import HTTP
from proxy import Behavior, Call, Forward, Response, faithful
from team import ACCESS, BUCKET, Team, eventually

WRITE_PHOTOS = [{"name": "photos", "access": "write"}]
FLOOD = 300


def failure(code: int) -> Response:
    return Response(code, json.dumps({"kind": "Status", "status": "Failure", "code": code, "message": "test"}).encode())


def in_pages(call: Call, forward: Forward) -> Response:
    """Makes the API server return one item at a time."""
    if call.lists("buckets") or call.lists("bucketaccesses"):
        path, _, query = call.path.partition("?")
        call = dataclasses.replace(call, path=f"{path}?{urlencode(dict(parse_qsl(query)) | {'limit': 1})}")
    return forward(call)


def only(plural: str, fault: Behavior) -> Behavior:
    return lambda call, forward: (fault if call.lists(plural) else faithful)(call, forward)


LISTING_FAULTS: dict[str, Behavior] = {
    "no response": lambda _call, _forward: None,
    **{f"status {code}": lambda _call, _forward, code=code: failure(code) for code in (403, 404, 429, 503)},
    "success without a list": lambda _call, _forward: Response(200, b"{}"),
    "half of the body": lambda call, forward: dataclasses.replace(forward(call), is_cut=True),
    "first page only": lambda call, forward: failure(410) if "continue=" in call.path else in_pages(call, forward),
}


class Outages(ControllerTest):
    def probe(self, name: str) -> int:
        try:
            with HTTP.open(f"http://{self.controller.health_address}/health/{name}") as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    def count_lists(self, plural: str) -> int:
        return sum(call.lists(plural) and "continue=" not in call.path for call in self.controller.to_api.calls)

    def test_changes_need_no_list_unless_the_watch_fails(self) -> None:
        controller = self.controller
        controller.deploy()
        # The rights of a new release take a moment, during which the controller lists again.
        app = self.web.provide("photos")
        eventually(lambda: self.count_watches() >= 4, "both watches were renewed")
        controller.to_api.calls.clear()
        self.web.delete(ACCESS, "photos")
        app.wait_for_revocation()
        eventually(lambda: self.count_watches() >= 4, "both watches were renewed twice")
        self.assertEqual((self.count_lists("buckets"), self.count_lists("bucketaccesses")), (0, 0))

        expired = json.dumps({"type": "ERROR", "object": {"kind": "Status", "code": 410}}).encode()
        for name, fault in ("denied", failure(403)), ("expired", Response(200, expired)), ("lost", None):
            with self.subTest(name):
                app = self.web.provide(name)
                controller.to_api.behavior = lambda call, forward, fault=fault: (
                    fault if call.watches() else forward(call)
                )
                controller.to_api.calls.clear()
                eventually(lambda: self.count_lists("bucketaccesses") >= 2, "the controller lists instead")
                self.web.delete(ACCESS, name)
                app.wait_for_revocation()

    def count_watches(self) -> int:
        return sum(call.watches() for call in self.controller.to_api.calls)

    def test_api_server_that_is_away_or_responds_in_part_revokes_nothing(self) -> None:
        controller = self.controller
        controller.deploy()
        apps = [team.provide("photos") for team in (self.web, self.shop)]
        self.assertEqual({app.write() for app in apps}, {"OK"})
        eventually(lambda: self.probe("ready") == 200, "the controller is ready")

        for plural, (name, fault) in itertools.product(("buckets", "bucketaccesses"), LISTING_FAULTS.items()):
            with self.subTest(plural=plural, fault=name):
                # A new process has no memory of the resources, and no pause after earlier failures.
                controller.kill()
                controller.to_api.behavior = only(plural, fault)
                controller.to_api.calls.clear()
                controller.start()
                eventually(lambda plural=plural: self.count_lists(plural) >= 2, "a list has failed")
                controller.wait_for_pass()
                self.assertEqual(({app.read() for app in apps}, self.probe("live")), ({"OK"}, 200))

        token = (controller.directory / "token").read_text()
        controller.write_token("expired")
        controller.wait_for_pass()
        controller.to_api.behavior = in_pages
        self.web.delete(ACCESS, "photos")
        self.web.create(ACCESS, "other", buckets=WRITE_PHOTOS)
        controller.write_token(token)
        apps[0].wait_for_revocation()
        self.assertEqual((self.web.application("other").read(), apps[1].read()), ("OK", "OK"))

    def test_access_ends_if_its_rights_cannot_be_reduced(self) -> None:
        self.controller.deploy()
        self.web.create(BUCKET, "photos", shareWith=[{"namespace": self.shop.name, "access": "write"}])
        self.shop.create(ACCESS, "app", buckets=[WRITE_PHOTOS[0] | {"namespace": self.web.name}])
        guest = self.shop.application("app")

        def fail_reductions(code: int) -> Behavior:
            return lambda call, forward: failure(code) if b'"principal"' in call.body else forward(call)

        self.controller.to_store.behavior = fail_reductions(503)
        self.web.change(BUCKET, "photos", shareWith=[{"namespace": self.shop.name}])
        self.web.wait(BUCKET, "photos", "StoreUnavailable")
        self.shop.wait(ACCESS, "app", "RevocationPending")
        self.assertEqual(guest.write(), "OK")

        self.controller.to_store.behavior = fail_reductions(409)
        self.web.wait(BUCKET, "photos")
        self.assertEqual(guest.write(), "InvalidAccessKeyId")
        self.assertIn("the access has ended", str(self.shop.wait(ACCESS, "app", "BucketNotShared")))
        self.assertIn(("Warning", "AccessEnded"), self.shop.events(ACCESS, "app"))

    def test_guest_sees_a_revocation_that_waits_for_the_store(self) -> None:
        self.controller.deploy()
        self.web.create(BUCKET, "photos", shareWith=[{"namespace": self.shop.name, "access": "write"}])
        self.shop.create(ACCESS, "app", buckets=[WRITE_PHOTOS[0] | {"namespace": self.web.name}])
        guest = self.shop.application("app")
        self.controller.wait_for_pass()

        self.controller.to_store.behavior = lambda _call, _forward: None
        self.web.change(BUCKET, "photos", shareWith=[{"namespace": self.shop.name}])
        self.shop.wait(ACCESS, "app", "RevocationPending")

        self.controller.to_store.behavior = faithful
        self.shop.wait(ACCESS, "app", "BucketNotShared")
        self.assertEqual(guest.write(), "AccessDenied")

    def test_work_waits_for_a_store_that_is_away(self) -> None:
        self.controller.deploy()
        kept, deleted = (team.provide("photos") for team in (self.web, self.shop))
        self.controller.to_store.behavior = lambda _call, _forward: None
        self.web.create(BUCKET, "new")
        self.shop.delete(ACCESS, "photos")
        self.web.wait(BUCKET, "new", "StoreUnavailable")
        self.assertEqual((self.web.reason(ACCESS, "photos"), self.probe("live")), ("Ready", 200))

        self.controller.to_store.behavior = faithful
        self.web.wait(BUCKET, "new")
        deleted.wait_for_revocation()
        self.assertEqual((self.web.secret("photos"), kept.write()), (kept.variables, "OK"))


class Floods(ControllerTest):
    def test_namespace_with_too_many_resources_holds_up_nobody_and_keeps_its_keys(self) -> None:
        self.controller.deploy(limits={"accesses": 1})
        flooding, other = (team.provide("photos") for team in (self.web, self.shop))
        self.controller.kill()
        self.web.create(BUCKET, "large", expiry=[{"prefix": "x" * 1000, "days": 1}] * 100)
        for number in range(FLOOD):
            self.web.create(ACCESS, f"flood-{number:05}", buckets=WRITE_PHOTOS)
        self.shop.delete(ACCESS, "photos")
        self.controller.start()

        other.wait_for_revocation()
        self.shop.provide("new")
        self.assertIn("larger than 64 KiB", str(self.web.wait(BUCKET, "large", "InvalidSpec")))
        self.web.wait(ACCESS, "flood-00099", "LimitReached")
        self.assertEqual((self.web.reason(ACCESS, "flood-00100"), flooding.write()), (None, "OK"))
        self.assertIn(f"serve the namespace {self.web.name}: more than 100", self.controller.log())
        self.web.delete(ACCESS, "flood-00000")
        self.web.wait(ACCESS, "flood-00100", "LimitReached")

    def test_large_resources_cost_only_their_own_namespace(self) -> None:
        self.controller.deploy()
        kept = self.web.provide("photos")
        rule = {"allowedOrigins": ["a"] * 100, "allowedHeaders": ["a"] * 20, "allowedMethods": ["GET"]}
        names = ("one", "two", "three")
        for name in names:
            self.web.create(BUCKET, name, cors=[rule] * 100)
        self.shop.create(BUCKET, "large", cors=[rule] * 100)

        def limited(team: Team, *names: str) -> list[str]:
            eventually(lambda: all(team.reason(BUCKET, name) for name in names), "all have a status")
            return [name for name in names if team.reason(BUCKET, name) == "LimitReached"]

        [shed] = eventually(lambda: limited(self.web, *names), "one resource is beyond the namespace's memory")
        self.assertEqual((limited(self.shop, "large"), kept.write()), ([], "OK"))
        self.web.delete(BUCKET, next(name for name in names if name != shed))
        eventually(lambda: not limited(self.web, shed), "the resource has room")


class Kills(ControllerTest):
    """A kill between two writes leaves the same state as one before the response to the first, which is tried."""

    def converge(self, fatal_write: int, is_done: Callable[[], bool]) -> None:
        """Runs the controller until `is_done`. Kills it once, when a server has executed the write of this number."""
        controller = self.controller
        writes = itertools.count(1)
        has_written, is_killed = threading.Event(), threading.Event()

        def hold_response(call: Call, forward: Forward) -> Response | None:
            response = forward(call)
            if call.is_write() and next(writes) >= fatal_write:
                self.kills.append(call)
                has_written.set()
                is_killed.wait()
                return None
            return response

        controller.to_api.behavior = controller.to_store.behavior = hold_response
        controller.start()
        eventually(lambda: has_written.is_set() or is_done(), "the controller has reached the write, or is done")
        controller.kill()
        is_killed.set()
        controller.to_api.behavior = controller.to_store.behavior = faithful
        if has_written.is_set():
            controller.start()
            eventually(is_done, f"the work is done after a kill at {self.kills[-1].method} {self.kills[-1].path}")
            controller.kill()

    def live_through(self, team: Team, fatal_write: int) -> None:
        """Creates resources, rotates the key and deletes them, with a kill in each of these phases."""
        resources = ((BUCKET, "photos"), (ACCESS, "photos"), (ACCESS, "pod"))

        def are_ready() -> bool:
            return all(team.reason(*resource) == "Ready" for resource in resources)

        def roles() -> list[str]:
            listed = self.root("iam").list_roles(MaxItems=1000)["Roles"]
            return [role["Arn"] for role in listed if role["RoleName"].startswith(f"k8s-{team.name}-")]

        team.create(BUCKET, "photos", versioning=True, expiry=[{"days": 1}])
        team.create(ACCESS, "photos", buckets=WRITE_PHOTOS)
        team.kubectl("create", "serviceaccount", "app")
        team.create(ACCESS, "pod", buckets=WRITE_PHOTOS, serviceAccount="app")
        self.converge(fatal_write, are_ready)
        old = team.application("photos")
        self.assertEqual((old.write(), self.keys(team)), ("OK", [[old.variables["AWS_ACCESS_KEY_ID"]]]))
        self.assertEqual((roles(), team.names("Secret")), ([team.secret("pod")["AWS_ROLE_ARN"]], ["photos", "pod"]))
        self.assertEqual(len(self.root().get_bucket_lifecycle_configuration(Bucket=old.bucket)["Rules"]), 1)

        team.change(ACCESS, "photos", keyGeneration=2)
        self.converge(fatal_write, are_ready)
        new = team.application("photos")
        both = sorted(app.variables["AWS_ACCESS_KEY_ID"] for app in (old, new))
        self.assertEqual((old.read(), new.read(), self.keys(team)), ("OK", "OK", [both]))

        team.change(ACCESS, "photos", revokeKeysBefore=2)
        self.converge(fatal_write, are_ready)
        self.assertEqual((old.read(), new.read(), team.secret("photos")), ("InvalidAccessKeyId", "OK", new.variables))

        for resource in resources:
            team.delete(*resource)
        self.converge(fatal_write, lambda: not self.users(team) and not roles())
        self.assertEqual(new.read(), "InvalidAccessKeyId")
        self.assertEqual(self.root().get_object(Bucket=new.bucket, Key="object")["Body"].read(), b"content")

    def test_kill_after_any_write_doubles_and_loses_nothing(self) -> None:
        self.controller.deploy(namespaces=["*"], issuer=ISSUER)
        self.controller.kill()
        self.kills: list[Call] = []
        for fatal_write in itertools.count(1):
            before = len(self.kills)
            self.live_through(self.team("kill"), fatal_write)
            if len(self.kills) == before:
                break
        places = " ".join(call.path for call in self.kills)
        for place in ("/admin/", "/secrets", "/status", "/events"):
            self.assertIn(place, places)
