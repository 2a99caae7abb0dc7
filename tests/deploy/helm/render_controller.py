"""The controller's part of the chart: its arguments, rights, network rules and refusals."""

import pages
import yaml
from cases import Case
from releases import Object, Release, matrix, pod_of, render, variables

MANUAL = pages.DOCS / "operate/kubernetes-buckets.md"
EXTERNAL = {"externalConsole": "https://cairn.invalid:9001", "endpoint": "https://cairn.invalid:9000"}
OWN_KEYS = {"rootKeys": {"existingSecret": "root"}}


def enabled(**controller: object) -> Object:
    return {"controller": {"enabled": True} | controller}


def documented(heading: str) -> Object:
    return yaml.safe_load(pages.code_blocks(MANUAL, heading)[0].text)


def pod(release: Release, name: str = "cairn-controller") -> Object:
    return pod_of(release.get("Deployment", name))["spec"]


def flag(release: Release, name: str) -> list[str]:
    """Returns all values of one flag of the controller."""
    arguments = [argument.partition("=") for argument in pod(release)["containers"][0]["args"]]
    return [value for key, _, value in arguments if key == f"--{name}"]


def rights(release: Release, account: str) -> set[tuple[str, str, str]]:
    """Returns the namespace, or * for all, the resource and the verb of each right of a service account."""
    return {
        (binding["metadata"].get("namespace", "*"), resource, verb)
        for binding in release.of_kind("RoleBinding", "ClusterRoleBinding")
        if account in [subject["name"] for subject in binding["subjects"]]
        for rule in release.get(binding["roleRef"]["kind"], binding["roleRef"]["name"])["rules"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


class Controller(Case):
    def test_limits_and_shares_become_arguments(self) -> None:
        release = render(enabled())
        self.assertEqual(flag(release, "name"), ["cairn-store"])
        self.assertEqual(flag(release, "endpoint"), ["http://cairn.store.svc.cluster.local:9000"])
        self.assertEqual(flag(release, "namespace"), ["*,buckets=20,accesses=50,quota=100GiB,public=false"])
        self.assertEqual(
            flag(render(documented("Namespaces and limits")), "namespace"),
            [
                "analytics,buckets=10,accesses=50,quota=50GiB,public=false,"
                + "objects=1000000,requests-per-second=200,bytes-per-second=50MiB",
                "web,buckets=10,accesses=50,quota=1TiB,public=true,"
                + "objects=1000000,requests-per-second=none,bytes-per-second=50MiB,compliance=true,any-name=true",
            ],
        )
        shared = render(enabled(**documented("Buckets that exist already")["controller"]))
        self.assertEqual(flag(shared, "share"), ["datasets:analytics:read"])

    def test_lower_values_replace_the_defaults(self) -> None:
        limits = {"limits": {"buckets": 0, "public": True}, "namespaceLimits": {"web": {"public": False}}}
        self.assertEqual(
            flag(render(enabled(**limits)), "namespace"),
            ["*,buckets=0,accesses=50,quota=100GiB,public=true", "web,buckets=0,accesses=50,quota=100GiB,public=false"],
        )

    def test_controller_has_few_rights_and_gateways_have_none(self) -> None:
        reading = {("*", plural, verb) for plural in ("buckets", "bucketaccesses") for verb in ("list", "watch")}
        reading.add(("*", "namespaces", "get"))
        writing = [("secrets", "create"), ("secrets", "update"), ("events", "create")]
        writing += [("buckets/status", "patch"), ("bucketaccesses/status", "patch"), ("serviceaccounts", "get")]
        for release, namespaces in ((render(enabled()), ["*"]), (matrix()["controller"], ["web", "analytics"])):
            expected = reading | {(namespace, *right) for namespace in namespaces for right in writing}
            self.assertEqual(rights(release, pod(release)["serviceAccountName"]), expected)
            self.assertEqual(rights(release, pod(release, "cairn-gateway")["serviceAccountName"]), set())

    def test_definitions_come_only_with_the_controller_and_are_kept(self) -> None:
        kind = "CustomResourceDefinition"
        policies = [
            item["metadata"]["annotations"]["helm.sh/resource-policy"] for item in render(enabled()).of_kind(kind)
        ]
        self.assertEqual(policies, ["keep", "keep"])
        self.assertEqual(matrix()["defaults"].of_kind(kind) + render(enabled(definitions=False)).of_kind(kind), [])

    def test_only_service_accounts_restart_pods_and_only_the_gateways(self) -> None:
        def restarted(release: Release) -> list[str]:
            workloads = matrix()["defaults"].of_kind("StatefulSet", "Deployment")
            pairs = [(item, release.get(item["kind"], item["metadata"]["name"])) for item in workloads]
            return [before["metadata"]["name"] for before, after in pairs if pod_of(before) != pod_of(after)]

        with_roles, without = render(enabled()), render(enabled(serviceAccounts=False))
        self.assertEqual((restarted(with_roles), restarted(without)), (["cairn-gateway"], []))
        trusted = variables(pod(with_roles, "cairn-gateway")["containers"][0])["CAIRN_OIDC_KUBERNETES_ISSUER"]
        self.assertEqual((flag(with_roles, "issuer"), flag(without, "issuer")), ([trusted], []))
        public = {"oidc": {"kubernetes": {"issuer": "https://issuer.invalid", "audiences": ["sts.amazonaws.com"]}}}
        self.assertEqual(flag(render(enabled() | public), "issuer"), ["https://issuer.invalid"])

    def test_https_has_a_matching_name_and_mounts_no_private_key(self) -> None:
        release = matrix()["controller"]
        host = "cairn-console.store.svc.cluster.local"
        self.assertEqual(flag(release, "console-address"), [f"https://{host}:9001"])
        [certificate] = release.of_kind("Certificate")
        self.assertIn(host, certificate["spec"]["dnsNames"])
        secrets = [volume["secret"] for volume in pod(release)["volumes"] if "secret" in volume]
        self.assertEqual([secret["items"] for secret in secrets], [[{"key": "ca.crt", "path": "ca.crt"}]] * 2)
        own = {"s3": {"tls": {"existingSecret": "own"}}}
        self.assertEqual(flag(render(enabled() | own), "console-address"), [f"{host}:9001"])

    def test_served_namespaces_reach_s3_unless_they_have_another_endpoint(self) -> None:
        def namespaces(release: Release) -> list[Object]:
            rules = release.get("NetworkPolicy", "cairn-gateway")["spec"]["ingress"]
            peers = [peer for rule in rules if rule["ports"][0]["port"] == 9000 for peer in rule.get("from", [])]
            return [peer["namespaceSelector"] for peer in peers if "namespaceSelector" in peer]

        [selector] = namespaces(matrix()["controller"])
        self.assertEqual(selector["matchExpressions"][0]["values"], ["web", "analytics"])
        restricted = {"networkPolicy": {"s3From": [{"podSelector": {}}]}}
        self.assertEqual(namespaces(render(enabled(endpoint="https://s3.invalid") | restricted)), [])

    def test_no_label_opens_the_console(self) -> None:
        for role in ("meta", "storage", "gateway"):
            rules = render(enabled()).get("NetworkPolicy", f"cairn-{role}")["spec"]["ingress"]
            peers = [
                peer for rule in rules if {"protocol": "TCP", "port": 9001} in rule["ports"] for peer in rule["from"]
            ]
            selectors = [peer["namespaceSelector"] for peer in peers if "namespaceSelector" in peer]
            self.assertEqual(selectors, [{"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}])

    def test_external_store_gets_only_the_controller(self) -> None:
        release = render(documented("A store outside Kubernetes"))
        self.assertEqual([owner["metadata"]["name"] for owner, _ in release.pods()], ["cairn-controller"])
        self.assertEqual(release.of_kind("Service", "Secret", "ConfigMap", "PodDisruptionBudget", "Role"), [])
        self.assertEqual(flag(release, "console-address"), ["https://cairn.example.com:9001"])
        self.assertEqual(flag(release, "issuer"), [])

    def test_unsafe_and_contradictory_values_are_refused(self) -> None:
        proxied = {"networkPolicy": {"s3From": [{"podSelector": {}}]}, "s3": {"trustedProxies": ["10.0.0.0/8"]}}
        self.refuses(
            (enabled(**EXTERNAL), "root keys in rootKeys.existingSecret"),
            (enabled(**EXTERNAL) | OWN_KEYS | {"dev": {"enabled": True}}, "no store, so dev has no effect"),
            (enabled(**EXTERNAL) | OWN_KEYS | {"provisioning": {"buckets": ["abc"]}}, "provisioning.buckets has no"),
            (enabled(namespaces=["web"], namespaceLimits={"shop": {"buckets": 1}}), "shop, which is not in"),
            (enabled(namespaces=["web"], shares=[{"bucket": "abc", "namespace": "shop"}]), "shop, which is not in"),
            (enabled() | proxied, "could then claim to be any client"),
            (enabled(https=True), "controller.https needs s3.tls"),
            (enabled(namespaces=[]), "namespaces"),
            (enabled(namespaces=["web,public=true"]), "namespaces"),
            (enabled(limits={"quota": "lots"}), "quota"),
            (enabled(limits={"requestsPerSecond": 0}), "requestsPerSecond"),
            (enabled(name="a.b"), "name"),
        )
