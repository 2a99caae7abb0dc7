"""The objects that the chart renders: their validity, their rights, and the options of their pods."""

import json
import re
import shutil
import tomllib

import recipes
import released_chart
import schemas
import tools
import yaml
from cases import Case, selects, storage
from paths import REPOSITORY
from releases import CHART, VALUES, matrix, pod_of, render, variables


class Objects(Case):
    def test_helm_3_and_4_accept_the_chart_and_render_the_same(self) -> None:
        for version in (3, 4):
            helm = tools.install("helm", f"kubernetes-helm={version}")
            for path in VALUES:
                with self.subTest(helm=version, values=path.stem):
                    self.succeeds(helm, "lint", "--strict", CHART, "--values", path)
                    self.assertCountEqual(render(path, helm=helm).objects, matrix()[path.stem].objects)

    def test_all_objects_match_their_schemas(self) -> None:
        objects = {json.dumps(item): item for release in matrix().values() for item in release.objects}
        for item in objects.values():
            with self.subTest(kind=item["kind"], name=item["metadata"]["name"]):
                schemas.validate(item)

    def test_scripts_pass_shellcheck(self) -> None:
        scripts = sorted(CHART.glob("files/*.sh"))
        self.succeeds(tools.find("shellcheck", "shellcheck"), "--external-sources", *scripts, directory=CHART / "files")

    def test_defaults_are_nine_pods_that_request_less_than_2_gib(self) -> None:
        replicas, mebibytes = {}, 0
        for workload in matrix()["defaults"].of_kind("StatefulSet", "Deployment"):
            spec = pod_of(workload)["spec"]
            requests = [item["resources"]["requests"] for item in spec["containers"] + spec.get("initContainers", [])]
            replicas[workload["metadata"]["name"]] = workload["spec"]["replicas"]
            mebibytes += workload["spec"]["replicas"] * max(int(item["memory"].removesuffix("Mi")) for item in requests)
        self.assertEqual(replicas, {"cairn-meta": 3, "cairn-storage-main": 4, "cairn-gateway": 2})
        self.assertLess(mebibytes, 2048)

    def test_all_pods_are_restricted_and_have_a_token_only_if_they_need_one(self) -> None:
        for name, release in matrix().items():
            for owner, pod in release.pods():
                with self.subTest(values=name, pod=owner["metadata"]["name"]):
                    spec = pod["spec"]
                    self.assertIs(spec["securityContext"]["runAsNonRoot"], True)
                    self.assertEqual(spec["securityContext"]["seccompProfile"], {"type": "RuntimeDefault"})
                    self.assertEqual((spec["automountServiceAccountToken"], spec["enableServiceLinks"]), (False, False))
                    for container in spec["containers"] + spec.get("initContainers", []):
                        restricted = {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True}
                        self.assertEqual(container["securityContext"], restricted | {"capabilities": {"drop": ["ALL"]}})
                        has_token = any(mount["name"] == "token" for mount in container.get("volumeMounts", []))
                        calls_api = name in ("identity", "controller") and owner["kind"] == "Deployment"
                        self.assertEqual(has_token, calls_api or container["name"] in ("setup", "renew", "zone"))

    def test_every_pod_has_one_network_policy_and_an_existing_service_account(self) -> None:
        for name, release in matrix().items():
            policies = [item["spec"]["podSelector"]["matchLabels"] for item in release.of_kind("NetworkPolicy")]
            for owner, pod in release.pods():
                with self.subTest(values=name, pod=owner["metadata"]["name"]):
                    count = sum(selects(policy, pod["metadata"]["labels"]) for policy in policies)
                    self.assertEqual(count, 0 if name == "dev-in-memory" else 1)
                    release.get("ServiceAccount", pod["spec"]["serviceAccountName"])

    def test_roles_read_and_change_secrets_only_by_name(self) -> None:
        rules = [rule for release in matrix().values() for role in release.of_kind("Role") for rule in role["rules"]]
        unnamed = [rule for rule in rules if rule["resources"] == ["secrets"] and not rule.get("resourceNames")]
        self.assertEqual({verb for rule in unnamed for verb in rule["verbs"]}, {"create"})
        patching = [rule for rule in rules if rule["resources"] == ["secrets"] and "patch" in rule["verbs"]]
        patchable = {name for rule in patching for name in rule["resourceNames"]}
        self.assertEqual({name.rpartition("-")[2] for name in patchable}, {"tls", "keys"})

    def test_existing_secrets_need_no_right_to_write_secrets_and_nothing_outside_the_namespace(self) -> None:
        release = matrix()["existing-secrets"]
        self.assertEqual(release.of_kind("Secret", "CronJob", "ClusterRole", "ClusterRoleBinding"), [])
        rules = [rule for role in release.of_kind("Role") for rule in role["rules"]]
        writing = [rule for rule in rules if set(rule["verbs"]) - {"get", "list"}]
        self.assertEqual(writing, [])

    def test_openshift_assigns_the_user(self) -> None:
        for _, pod in render({}, "--api-versions", "security.openshift.io/v1").pods():
            self.assertFalse({"runAsUser", "runAsGroup", "fsGroup"} & pod["spec"]["securityContext"].keys())

    def test_any_release_name_gives_valid_and_distinct_names(self) -> None:
        seen: set[str] = set()
        for name in ("a" * 52 + "1", "a" * 52 + "2", "1.2", "123", "my.store", "my-store", "true"):
            for item in render(storage(**{"g" * 16: 4}), name=name).of_kind("StatefulSet", "CronJob", "Service"):
                text = item["metadata"]["name"]
                self.assertRegex(text, r"^[a-z][-a-z0-9]{0,50}[a-z0-9]$")
                self.assertEqual(item["metadata"]["labels"]["app.kubernetes.io/instance"], name)
                self.assertNotIn(f"{item['kind']}/{text}", seen)
                seen.add(f"{item['kind']}/{text}")

    def test_one_budget_covers_all_storage_groups_and_follows_the_profile(self) -> None:
        for profile, allowed in {"1+1": 1, "2+1": 1, "2+2": 1, "4+2": 1, "8+4": 2}.items():
            release = render(storage(profile, a=6, b=6))
            budget = release.get("PodDisruptionBudget", "cairn-storage")["spec"]
            self.assertEqual(budget["maxUnavailable"], allowed, profile)
            selector = budget["selector"]["matchLabels"]
            covered = [
                item["metadata"]["name"] for item, pod in release.pods() if selects(selector, pod["metadata"]["labels"])
            ]
            self.assertEqual(covered, ["cairn-storage-a", "cairn-storage-b"])

    def test_three_pods_with_several_volumes_get_double_parity_and_stop_one_at_a_time(self) -> None:
        for values, expected in (
            ({}, "2+2"),
            ({"storage": {"replicas": 3, "drives": 2}}, "4+2"),
            ({"storage": {"replicas": 3, "drives": 2, "profile": "2+1"}}, "2+1"),
            ({"storage": {"replicas": 3, "drives": 4, "profile": "8+4"}}, "8+4"),
            ({"storage": {"replicas": 6, "drives": 2}}, "2+2"),
            (storage("", a={"replicas": 3, "drives": 6}, cold={"diskClass": "hdd"}), "4+2"),
            (storage("", a={"replicas": 2, "drives": 6}, b=1), "2+2"),
        ):
            with self.subTest(values=values):
                release = render(values)
                pod = pod_of(release.get("StatefulSet", "cairn-meta"))
                self.assertEqual(variables(pod["spec"]["containers"][0])["CAIRN_POOL_PROFILE"], expected)
                self.assertEqual(release.get("PodDisruptionBudget", "cairn-storage")["spec"]["maxUnavailable"], 1)

    def test_recipes_render_the_same_pods_for_each_revision_of_the_chart(self) -> None:
        # Flux appends the commit to the chart's version.
        directory = self.directory()
        self.succeeds(tools.helm(), "package", CHART, "--version=0.2.0+0123456789ab", directory=directory)
        [package] = directory.iterdir()
        for tool, values in recipes.values().items():
            releases = render(values), render(values, "--is-upgrade", chart=package)
            first, second = ([item["spec"] for item in one.of_kind("StatefulSet", "Deployment")] for one in releases)
            self.assertEqual(first, second, tool)

    def test_growth_provisioning_and_replacing_disks_restart_no_pod(self) -> None:
        values = storage(main=6, more=2) | {"meta": {"replicas": 5}, "provisioning": {"buckets": ["new"]}}
        values["storage"]["replaceLost"] = False
        grown = render(values)
        for before in matrix()["defaults"].of_kind("StatefulSet", "Deployment"):
            self.assertEqual(pod_of(grown.get(before["kind"], before["metadata"]["name"])), pod_of(before))

    def test_by_default_only_a_new_volume_replaces_a_lost_one(self) -> None:
        for release, expected in (
            (matrix()["defaults"], ["false", "true"]),
            (render({"storage": {"replaceLost": True}}), ["true", "false"]),
            (render({"storage": {"replaceLost": False}}), ["false", "false"]),
        ):
            data = release.get("ConfigMap", "cairn-cluster")["data"]
            self.assertEqual([data["replace-lost"], data["replace-lost-if-new"]], expected)

    def test_new_cluster_waits_for_the_pods_with_the_default_class_of_disks(self) -> None:
        release = render(storage("", a=3, b=2, cold={"diskClass": "hdd"}))
        self.assertEqual(release.get("ConfigMap", "cairn-cluster")["data"]["storage-nodes"], "5")

    def test_options_of_a_group_are_merged_over_those_of_its_role(self) -> None:
        release = matrix()["production"]
        self.assertEqual(
            pod_of(release.get("StatefulSet", "cairn-storage-b"))["spec"]["nodeSelector"],
            {"disks": "many", "room": "b"},
        )
        [container] = pod_of(release.get("StatefulSet", "cairn-storage-longest-name-yet"))["spec"]["containers"]
        self.assertEqual(
            container["resources"], {"limits": {"memory": "4Gi"}, "requests": {"cpu": "100m", "memory": "128Mi"}}
        )

    def test_wildcard_hosts_become_domains_and_metrics_stay_private(self) -> None:
        for name, kind in (("production", "Ingress"), ("cert-manager", "HTTPRoute")):
            release = matrix()[name]
            [gateway] = pod_of(release.get("Deployment", "cairn-gateway"))["spec"]["containers"]
            self.assertEqual(variables(gateway)["CAIRN_S3_DOMAINS"], "s3.example.com")
            paths = re.findall(r'"(/[^"]*)"', json.dumps(release.get(kind, "cairn-console")["spec"]))
            self.assertEqual(paths, ["/admin/v1", "/-/writable"])

    def test_public_url_of_the_console_exposes_only_its_path(self) -> None:
        urls = {"publicUrl": "https://example.com/console/", "s3Url": "https://s3.example.com"}
        release = render({"console": urls, "ingress": {"console": {"enabled": True, "hosts": ["example.com"]}}})
        [gateway] = pod_of(release.get("Deployment", "cairn-gateway"))["spec"]["containers"]
        settings = {"CAIRN_CONSOLE_PUBLIC_URL": urls["publicUrl"], "CAIRN_CONSOLE_S3_URL": urls["s3Url"]}
        self.assertLessEqual(settings.items(), variables(gateway).items())
        [rule] = release.get("Ingress", "cairn-console")["spec"]["rules"]
        self.assertEqual([path["path"] for path in rule["http"]["paths"]], ["/admin/v1", "/-/writable", "/console"])

    def test_values_that_helm_reuses_from_the_previous_chart_are_complete(self) -> None:
        chart = shutil.copytree(CHART, self.directory() / "chart")
        shutil.copy(released_chart.extract(self.directory()) / "values.yaml", chart)
        self.assertCountEqual(render({}, chart=chart).objects, matrix()["defaults"].objects)

    def test_missing_value_neither_ends_encryption_nor_falls_back_to_a_default(self) -> None:
        self.refuses(({"encryption": {"enabled": None}}, "enabled"), ({"storage": {"replicas": None}}, "replicas"))

    def test_chart_has_the_version_of_the_program(self) -> None:
        version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
        chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
        self.assertEqual((chart["version"], chart["appVersion"]), (version, version))
