"""The sizes and classes of volumes: in new releases, and at upgrades without `lookup`."""

import itertools
import json
import re

import released_chart
import yaml
from cases import Case, storage
from releases import CHART, Object, Release, notes, render

META = "cairn-meta"
MAIN = "cairn-storage-main"


def volumes(release: Release) -> dict[str, tuple[int, int, str, str | None]]:
    """Returns the replicas of each StatefulSet, and the number, the size and the class of a pod's volumes."""
    found = {}
    for item in release.of_kind("StatefulSet"):
        templates = item["spec"]["volumeClaimTemplates"]
        claim = templates[0]["spec"]
        size = claim["resources"]["requests"]["storage"]
        found[item["metadata"]["name"]] = (
            item["spec"]["replicas"],
            len(templates),
            size,
            claim.get("storageClassName"),
        )
    return found


# The changelog names these Secrets.
RIGHTS_ON_NEW_SECRETS = {
    ("get", "secrets", "cairn-metrics"),
    ("get", "secrets", "cairn-storage-keys"),
    ("patch", "secrets", "cairn-storage-keys"),
}


def rights(release: Release) -> set[tuple[str, str, str]]:
    """Returns the verb, resource and name of all that the roles grant, and that a deployer must therefore have."""
    rules = [rule for role in release.of_kind("Role", "ClusterRole") for rule in role["rules"]]
    fields = ([rule["verbs"], rule["resources"], rule.get("resourceNames", ["*"])] for rule in rules)
    return {right for lists in fields for right in itertools.product(*lists)}


def usable_space(values: Object) -> str:
    [space] = re.findall(r"room for about (\S+ \w+)", notes(values))
    return space


class Sizes(Case):
    def test_size_pods_and_class_take_one_value_each(self) -> None:
        usual = {META: (3, 1, "10Gi", None), MAIN: (4, 1, "40Gi", None)}
        for option, changed in {
            "storage.size=1Ti": {MAIN: (4, 1, "1Ti", None)},
            "storage.groups[0].size=1Ti": {MAIN: (4, 1, "1Ti", None)},
            "storage.replicas=6": {MAIN: (6, 1, "40Gi", None)},
            "storage.drives=2": {MAIN: (4, 2, "40Gi", None)},
            "storage.storageClass=hdd": {MAIN: (4, 1, "40Gi", "hdd")},
            "global.storageClass=ssd": {META: (3, 1, "10Gi", "ssd"), MAIN: (4, 1, "40Gi", "ssd")},
            "global.storageClass=-": {},
            "global.storageClass=ssd,storage.storageClass=-": {META: (3, 1, "10Gi", "ssd")},
        }.items():
            self.assertEqual(volumes(render({}, "--set", option)), usual | changed, option)

    def test_a_group_overrides_its_role_and_that_the_global_class(self) -> None:
        groups = [{"name": "a"}, {"name": "b", "replicas": 1, "size": "2Ti", "storageClass": "hdd"}]
        values = {"size": "1Ti", "replicas": 5, "storageClass": "local", "groups": groups}
        self.assertEqual(
            volumes(render({"storage": values, "global": {"storageClass": "ssd"}})),
            {
                META: (3, 1, "10Gi", "ssd"),
                "cairn-storage-a": (5, 1, "1Ti", "local"),
                "cairn-storage-b": (1, 1, "2Ti", "hdd"),
            },
        )

    def test_values_that_would_apply_to_no_volume_are_refused(self) -> None:
        groups = [{"name": "main", "replicas": 4, "drives": 1, "size": "10Gi", "storageClass": "local"}]
        for key, value in {"size": "1Ti", "replicas": 6, "drives": 2, "storageClass": "ssd"}.items():
            self.refuses(
                ({"storage": {key: value, "groups": groups}}, f"storage.{key} is {value}, but has no effect"),
                ({"storage": {key: value}, "dev": {"enabled": True}}, "set dev.size"),
            )

    def test_notes_state_the_space_after_parity(self) -> None:
        for values, expected in (
            ({"dev": {"enabled": True}}, "9.5 GiB"),
            (storage("4+2", main={"replicas": 6, "drives": 2, "size": "1T"}), "7.1 TiB"),
            # The large volume takes only one shard of each object, and those of another class take none.
            (storage(a={"replicas": 3, "size": "100Gi"}, b={"replicas": 1, "size": "9Ti"}), "194 GiB"),
            (storage(a={"size": "100Gi"}, b={"size": "9Ti", "diskClass": "hdd"}), "194 GiB"),
        ):
            self.assertEqual(usable_space(values), expected, values)

    def test_value_files_state_the_space_of_their_notes(self) -> None:
        for path in CHART.glob("values*.yaml"):
            text = path.read_text()
            self.assertIn(f"room for about {usable_space(yaml.safe_load(text))} of objects", text, path.name)

    def test_values_begin_with_the_sections_of_the_ten_that_they_list(self) -> None:
        text = (CHART / "values.yaml").read_text()
        listed = re.findall(r"(?:^#   |, )(\w+)\.(\w+)", text.partition("\n#\n# The defaults")[0], re.MULTILINE)
        values = yaml.safe_load(text)
        sections = list(dict.fromkeys(section for section, key in listed if key in values[section]))
        self.assertEqual(len(listed), 10)
        self.assertEqual(list(values)[: len(sections)], sections)


class Upgrades(Case):
    """The setup hook, against a stand-in for the Kubernetes API."""

    def setUp(self) -> None:
        self.store = self.namespace()
        self.objects = self.store.api.objects

    def install(self, release: Release) -> None:
        """Installs a release, and creates the claims that its StatefulSets lack."""
        self.store.install(release)
        for item in release.of_kind("StatefulSet"):
            for template in item["spec"]["volumeClaimTemplates"]:
                for ordinal in range(item["spec"]["replicas"]):
                    name = f"{template['metadata']['name']}-{item['metadata']['name']}-{ordinal}"
                    self.objects["persistentvolumeclaims"].setdefault(name, template | {"metadata": {"name": name}})

    def install_released(self, values: Object) -> Release:
        release = render(values, chart=released_chart.extract(self.directory()))
        self.install(release)
        return release

    def sizes(self) -> set[str]:
        claims = [claim for name, claim in self.objects["persistentvolumeclaims"].items() if MAIN in name]
        return {claim["spec"]["resources"]["requests"]["storage"] for claim in claims}

    def upgrade(self, values: Object) -> Release:
        """Upgrades, and checks that no claim template changes, which Kubernetes would refuse."""
        release = render(values)
        for name, item in self.objects["statefulsets"].items():
            templates = release.get("StatefulSet", name)["spec"]["volumeClaimTemplates"]
            self.assertEqual(templates, item["spec"]["volumeClaimTemplates"])
        self.install(release)
        return release

    def assert_refused(self, values: Object, reason: str) -> None:
        before = json.dumps(self.objects)
        setup = self.store.run_job(render(values), "Job", "setup")
        self.assertEqual(setup.returncode, 1, setup.stdout)
        self.assertIn(reason, setup.stderr)
        self.assertEqual(json.dumps(self.objects), before)

    def test_unchanged_values_change_no_claim_and_need_no_further_right(self) -> None:
        group = {"name": "main", "replicas": 4, "drives": 2, "size": "1Ti", "storageClass": "local"}
        for values in (
            {"global": {"storageClass": "ssd"}},
            {"storage": {"groups": [group]}},
            {"dev": {"enabled": True}},
        ):
            with self.subTest(values=values):
                self.setUp()
                released = self.install_released(values)
                claims = json.dumps(self.objects["persistentvolumeclaims"])
                self.assertLessEqual(rights(self.upgrade(values)), rights(released) | RIGHTS_ON_NEW_SECRETS)
                self.assertEqual(json.dumps(self.objects["persistentvolumeclaims"]), claims)

    def test_volumes_that_differ_from_the_defaults_stop_the_upgrade_until_the_named_values_are_set(self) -> None:
        released = self.install_released({"storage": {"size": "10Gi"}})
        values: Object = {"global": {"storageClass": "ssd"}}
        self.assert_refused(values, 'set meta.storageClass and storage.storageClass to "-"')
        values |= {"meta": {"storageClass": "-"}, "storage": {"storageClass": "-"}}
        self.assert_refused(values, "Set storage.size to 10Gi")
        values["storage"]["size"] = "10Gi"
        self.assertLessEqual(rights(self.upgrade(values)), rights(released) | RIGHTS_ON_NEW_SECRETS)
        self.assertEqual(self.sizes(), {"10Gi"})

    def test_a_larger_size_enlarges_all_claims_or_none_and_reaches_new_pods(self) -> None:
        self.install(render({"storage": {"drives": 2, "storageClass": "ssd"}}))
        values: Object = {"storage": {"drives": 2, "storageClass": "ssd", "size": "1.5Ti", "replicas": 5}}
        self.assert_refused(values, f"Set templateSizes.{MAIN} to 40Gi")
        values["templateSizes"] = {MAIN: "40Gi"}
        self.store.api.fixed_claims = {f"drive-1-{MAIN}-3"}
        self.assert_refused(values, "it cannot be resized. Keep the size, or set allowVolumeExpansion")

        self.store.api.fixed_claims = set()
        release = self.upgrade(values)
        self.assertEqual(self.sizes(), {"1.5Ti"})
        new = self.objects["persistentvolumeclaims"][f"drive-1-{MAIN}-4"]
        self.assertEqual(new["spec"]["storageClassName"], "ssd")
        self.assertEqual(new["metadata"]["labels"], release.get("StatefulSet", MAIN)["spec"]["selector"]["matchLabels"])
        self.assertNotIn("delete", {verb for verb, _, _ in rights(release)})
        self.assert_refused(values | {"storage": values["storage"] | {"size": "1Ti"}}, "cannot shrink it to 1Ti")

        # The replacement of a lost volume has the size of the template.
        new["spec"]["resources"]["requests"]["storage"] = "40Gi"
        for fixed_claims, sizes in (({f"drive-1-{MAIN}-4"}, {"1.5Ti", "40Gi"}), (set(), {"1.5Ti"})):
            self.store.api.fixed_claims = fixed_claims
            self.upgrade(values)
            self.assertEqual(self.sizes(), sizes)

    def test_claims_below_the_default_size_of_their_template_grow_only_on_request(self) -> None:
        # The StatefulSet has been replaced, and its claims were kept.
        self.install(render({"storage": {"size": "10Gi"}}))
        del self.objects["statefulsets"][MAIN]
        self.install(render({}))
        for values in ({}, {"templateSizes": {MAIN: "40Gi"}}):
            self.upgrade(values)
            self.assertEqual(self.sizes(), {"10Gi"})
        self.assert_refused({"storage": {"size": "40Gi"}}, f"Set templateSizes.{MAIN} to 40Gi")
        self.upgrade({"storage": {"size": "40Gi"}, "templateSizes": {MAIN: "40Gi"}})
        self.assertEqual(self.sizes(), {"40Gi"})
