"""Other servers and websites: only the roles that need them get their settings, Secrets and ports."""

import json
import re

from cases import Case
from releases import NAMESPACE, Release, matrix, pod_of, render, variables


class Services(Case):
    def test_only_the_roles_that_call_vault_and_the_tiers_get_their_secrets_and_ports(self) -> None:
        release = matrix()["remotes"]
        gateway = {"CAIRN_VAULT_TOKEN_FILE": "/etc/cairn/vault/token", "CAIRN_ENCRYPTION_ENABLED": "false"}
        meta = {"CAIRN_TIERS_FAR_AWAY_SECRET_KEY_FILE": "/etc/cairn/tier-far-away/secret-key"}
        for kind, name, settings, secrets, ports in (
            ("Deployment", "gateway", gateway, {"own-vault"}, [8200]),
            ("StatefulSet", "meta", meta, {"own-tier"}, [3128, 443]),
            ("StatefulSet", "storage-slow", {"CAIRN_STORAGE_DISK_CLASS": "hdd"}, set(), []),
        ):
            spec = pod_of(release.get(kind, f"cairn-{name}"))["spec"]
            self.assertLessEqual(settings.items(), variables(spec["containers"][0]).items())
            self.assertEqual(set(re.findall(r"own-\w+", json.dumps(spec))), secrets)
            policy = ("NetworkPolicy", f"cairn-{name.partition('-')[0]}")
            added = [{"ports": [{"protocol": "TCP", "port": port}]} for port in ports]
            usual = matrix()["defaults"].get(*policy)["spec"]["egress"]
            self.assertEqual(release.get(*policy)["spec"]["egress"], usual + added)

    def test_only_metadata_pods_get_the_alerts_with_their_secret_and_ports(self) -> None:
        release = matrix()["alerts"]
        [meta] = pod_of(release.get("StatefulSet", "cairn-meta"))["spec"]["containers"]
        settings = {
            "CAIRN_ALERTS_NAME": "cairn",
            "CAIRN_ALERTS_MAIL_TO": "one@example.invalid,two@example.invalid",
            "CAIRN_ALERTS_SMTP_PASSWORD_FILE": "/etc/cairn/alerts/password",
            "CAIRN_ALERTS_WEBHOOKS_MY_CHAT_URL_FILE": "/etc/cairn/alerts/url",
        }
        self.assertLessEqual(settings.items(), variables(meta).items())
        users = [item["metadata"]["name"] for item in release.objects if "own-alerts" in json.dumps(item)]
        self.assertEqual(users, ["cairn-meta"])
        for role, expected in (("meta", {443, 465, 9093}), ("gateway", set()), ("storage", set())):
            self.assertEqual(self.added_ports(release, role), expected)

    def test_only_metadata_pods_get_the_backup_with_its_secret_and_port(self) -> None:
        release = matrix()["backup"]
        [meta] = pod_of(release.get("StatefulSet", "cairn-meta"))["spec"]["containers"]
        settings = {
            "CAIRN_BACKUP_DESTINATION": "s3://backups/cairn",
            "CAIRN_BACKUP_SECRET_KEY_FILE": "/etc/cairn/backup-keys/secret-key",
            "CAIRN_BACKUP_FULL_INTERVAL": "6h",
            "CAIRN_BACKUP_VERIFY_PERIOD": "0",
            "CAIRN_BACKUP_RESTORE_POINT": "1798875625000",
        }
        self.assertLessEqual(settings.items(), variables(meta).items())
        users = [item["metadata"]["name"] for item in release.objects if "own-backup" in json.dumps(item)]
        self.assertEqual(users, ["cairn-meta"])
        for role, expected in (("meta", {9443}), ("gateway", set()), ("storage", set())):
            self.assertEqual(self.added_ports(release, role), expected)
        self.assertGreater(release.get("Deployment", "cairn-gateway")["spec"]["progressDeadlineSeconds"], 86400)

    def test_metadata_pods_with_a_backup_encrypt_as_the_gateways_do(self) -> None:
        vault = {"address": "https://vault.invalid:8200", "existingSecret": "own-vault"}
        encryption = {"enabled": False, "defaultKmsKey": "objects"}
        release = render({"backup": {"existingClaim": "shared"}, "vault": vault, "encryption": encryption})
        spec = pod_of(release.get("StatefulSet", "cairn-meta"))["spec"]
        [meta] = spec["containers"]
        settings = {
            "CAIRN_VAULT_TOKEN_FILE": "/etc/cairn/vault/token",
            "CAIRN_ENCRYPTION_ENABLED": "false",
            "CAIRN_ENCRYPTION_DEFAULT_KMS_KEY": "objects",
        }
        self.assertLessEqual(settings.items(), variables(meta).items())
        self.assertIn("own-vault", json.dumps(spec["volumes"]))
        self.assertIn("/etc/cairn/vault", [mount["mountPath"] for mount in meta["volumeMounts"]])
        for role, expected in (("meta", {8200}), ("gateway", {8200}), ("storage", set())):
            self.assertEqual(self.added_ports(release, role), expected)

    def test_backup_to_a_claim_changes_only_the_metadata_pods(self) -> None:
        release = render({"backup": {"existingClaim": "shared"}})
        objects = [item for item in release.objects if item["kind"] != "Job"]
        [changed] = [item for item in objects if item not in matrix()["defaults"].objects]
        self.assertEqual(changed["metadata"]["name"], "cairn-meta")
        spec = pod_of(changed)["spec"]
        self.assertIn({"name": "backup-claim", "persistentVolumeClaim": {"claimName": "shared"}}, spec["volumes"])
        [meta] = spec["containers"]
        mount = {"name": "backup-claim", "mountPath": variables(meta)["CAIRN_BACKUP_DESTINATION"]}
        self.assertIn(mount, meta["volumeMounts"])

    def test_only_gateways_reach_the_identity_providers(self) -> None:
        release = matrix()["identity"]
        spec = pod_of(release.get("Deployment", "cairn-gateway"))["spec"]
        settings = {
            "CAIRN_OIDC_KUBERNETES_ISSUER": "https://kubernetes.default.svc.cluster.local",
            "CAIRN_OIDC_PUBLIC_AUDIENCES": "cairn,other",
            "CAIRN_OIDC_IN_HOUSE_CA_FILE": "/etc/cairn/oidc-in-house/tls.crt",
            "CAIRN_OIDC_IN_HOUSE_CLIENT_ID": "cairn",
            "CAIRN_OIDC_IN_HOUSE_CLIENT_SECRET_FILE": "/etc/cairn/oidc-in-house/password",
            "CAIRN_LDAP_BIND_PASSWORD_FILE": "/etc/cairn/ldap/password",
        }
        self.assertLessEqual(settings.items(), variables(spec["containers"][0]).items())
        self.assertNotIn("own-", json.dumps(release.of_kind("StatefulSet")))
        [subject] = release.get("ClusterRoleBinding", f"cairn:{NAMESPACE}:cairn-issuer-discovery")["subjects"]
        self.assertEqual(subject["name"], spec["serviceAccountName"])
        for role, expected in (("gateway", {443, 636, 6443, 8443, 9443, 16443}), ("meta", set()), ("storage", set())):
            self.assertEqual(self.added_ports(release, role), expected)

    def test_only_gateways_reach_the_receivers_and_metadata_pods_that_of_the_audit_log(self) -> None:
        release = matrix()["events"]
        audit = {"CAIRN_AUDIT_TARGET": "auditors"}
        gateway = audit | {
            "CAIRN_EVENTS_TARGETS_NEW_FILES_BATCH_SIZE": "100",
            "CAIRN_EVENTS_TARGETS_NEW_FILES_TOKEN_FILE": "/etc/cairn/target-new-files/token",
            "CAIRN_REPLICATION_REMOTES_SITE_B_OWNERS": "*",
        }
        for kind, name, settings, secrets, ports in (
            ("Deployment", "gateway", gateway, {"own-hook", "own-broker", "own-site"}, {443, 8443, 9093, 9094}),
            ("StatefulSet", "meta", audit, {"own-broker"}, {9093, 9094}),
            ("StatefulSet", "storage-main", {}, set(), set()),
        ):
            spec = pod_of(release.get(kind, f"cairn-{name}"))["spec"]
            self.assertLessEqual(settings.items(), variables(spec["containers"][0]).items())
            self.assertEqual(set(re.findall(r"own-\w+", json.dumps(spec))), secrets)
            self.assertEqual(self.added_ports(release, name.partition("-")[0]), ports)

    def test_websites_are_off_by_default_and_open_only_on_gateways(self) -> None:
        self.assertNotIn("website", json.dumps(matrix()["defaults"].objects).lower())
        peers = [{"podSelector": {}}]
        release = render({"website": {"enabled": True, "tlsSecrets": ["a"]}, "networkPolicy": {"s3From": peers}})
        changed = {
            (item["kind"], item["metadata"]["name"])
            for item in release.objects
            if item not in matrix()["defaults"].objects
        }
        self.assertEqual(
            changed, {("Service", "cairn-website"), ("Deployment", "cairn-gateway"), ("NetworkPolicy", "cairn-gateway")}
        )
        [gateway] = pod_of(release.get("Deployment", "cairn-gateway"))["spec"]["containers"]
        numbers = {port["name"]: port["containerPort"] for port in gateway["ports"]}
        targets = {
            port["port"]: numbers[port["targetPort"]]
            for port in release.get("Service", "cairn-website")["spec"]["ports"]
        }
        self.assertEqual(targets, {80: 9003, 443: 9004})
        rule = {"ports": [{"protocol": "TCP", "port": port} for port in targets.values()], "from": peers}
        self.assertIn(rule, release.get("NetworkPolicy", "cairn-gateway")["spec"]["ingress"])

    def test_routes_of_websites_lead_to_their_service(self) -> None:
        release = matrix()["dev-websites"]
        [path] = release.get("Ingress", "cairn-website")["spec"]["rules"][0]["http"]["paths"]
        self.assertEqual(path["path"], "/")
        self.assertEqual(path["backend"]["service"], {"name": "cairn-website", "port": {"name": "website"}})
        [backend] = release.get("HTTPRoute", "cairn-website")["spec"]["rules"][0]["backendRefs"]
        self.assertEqual((backend["name"], backend["port"]), ("cairn-website", 80))

    def added_ports(self, release: Release, role: str) -> set[int]:
        """Returns the ports to which a role may connect besides those of the default values."""
        policies = (one.get("NetworkPolicy", f"cairn-{role}") for one in (release, matrix()["defaults"]))
        rules, usual = (policy["spec"]["egress"] for policy in policies)
        return {port["port"] for rule in rules if rule not in usual for port in rule["ports"]}
