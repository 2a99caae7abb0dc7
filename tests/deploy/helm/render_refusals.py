"""Values that the chart refuses."""

import json
import re

from cases import Case, storage
from paths import REPOSITORY
from releases import CHART


class Refusals(Case):
    def test_unsafe_values_are_refused_with_the_reason(self) -> None:
        self.refuses(
            *[({"meta": {"replicas": count}}, "must be 3 or 5.*majority") for count in (0, 1, 2, 4)],
            (storage("1+0", main=4), "no parity"),
            (storage("1+1", main=2), "needs at least 3: a write needs two storage nodes"),
            (storage("", main=3), r"2\+2 needs 4 volumes.*have 3: objects would be unreadable"),
            (storage("4+2", a={"replicas": 2, "drives": 6}, b=1), "needs 6 volumes, of which at most 2 .*have 5"),
            (storage(a=3, b={"diskClass": "hdd"}), "have 3.*Groups with a diskClass do not count"),
            (storage("8+4", a=6, b=5), "needs 12 volumes.*but the values have 11"),
            ({"rootKeys": {"accessKey": "admin", "secretKey": "minioadmin"}}, "well-known key"),
            ({"rootKeys": {"accessKey": "cairnadmin", "secretKey": "a-long-secret"}}, "well-known key"),
            ({"gateway": {"resources": {"limits": {"memory": "128Mi"}}}}, "cairn-gateway is 128Mi.*at least 256Mi"),
            ({"meta": {"resources": {"limits": {"memory": 200_000_000}}}}, "cairn-meta.*at least 256Mi"),
            ({"gateway": {"settings": {"engine": {"budget_bytes": "0.6 GB"}}}}, "more than half of its memory limit"),
            ({"common": {"settings": {"engine": {"budget_bytes": 2**30}}}}, "more than half of its memory limit"),
        )

    def test_contradictory_and_incomplete_values_are_refused(self) -> None:
        twice = {"storage": {"groups": [{"name": "a", "replicas": 2, "size": "1Gi"}] * 2}}
        provider = {"issuer": "https://login.invalid", "audiences": ["cairn"]}
        self.refuses(
            (twice, "two entries with the name a"),
            ({"oidc": {"corp": provider | {"audiences": []}}}, "audiences"),
            ({"oidc": {"corp": provider | {"caEntry": "ca.crt"}}}, "oidc.corp.existingSecret"),
            ({"oidc": {"kubernetes": provider}, "podIdentity": {"enabled": True}}, "another name"),
            ({"ldap": {"url": "ldaps://directory.invalid"}}, "ldap.userBase"),
            ({"ldap": {"bindDn": "cn=cairn"}}, "ldap.existingSecret"),
            ({"gateway": {"autoscaling": {"enabled": True, "minReplicas": 11}}}, "greater than maxReplicas"),
            ({"rootKeys": {"accessKey": "admin"}}, "Set both"),
            ({"vault": {"address": "https://vault.invalid"}}, "Set both vault.address and vault.existingSecret"),
            ({"events": {"targets": {"a": {"type": "nats", "url": "nats://a.invalid"}}}}, "events.targets.a.subject"),
            ({"events": {"targets": {"a": {"type": "webhook", "url": "http://a:b@a.invalid"}}}}, "url"),
            ({"alerts": {"webhooks": {"a": {"urlEntry": "url"}}}}, "alerts.existingSecret"),
            ({"dev": {"enabled": True, "command": "serve", "inMemory": True}}, "refuses dev.inMemory"),
            ({"audit": {"target": "a"}}, "a name in events.targets"),
            ({"tiers": {"cold": {"url": "s3://archive"}}}, "existingSecret"),
            ({"rootKeys": {"existingSecret": "s", "accessKey": "admin", "secretKey": "a-long-secret"}}, "not both"),
            ({"tls": {"mode": "existing", "existing": {"meta": "m", "gateway": "g"}}}, "tls.existing.storage"),
            ({"tls": {"existing": {"meta": "m"}}}, "tls.existing.meta"),
            ({"tls": {"certManager": {"csiDriver": True}}}, "unless tls.mode is certManager"),
            ({"tls": {"mode": "certManager", "builtin": {"existingCASecret": "s"}}}, "unless tls.mode is builtin"),
            ({"provisioning": {"existingSecret": "s", "buckets": ["photos"]}}, "move them into its file"),
            ({"s3": {"tls": {"existingSecret": "s", "issuerRef": {"name": "i"}}}}, "not both"),
            ({"s3": {"tls": {"dnsNames": ["s3.example.com"]}}}, "without s3.tls.issuerRef"),
            ({"s3": {"proxyProtocol": True}}, "s3.trustedProxies"),
            ({"console": {"publicUrl": "https://example.com/console/"}}, "console.s3Url"),
            (
                {
                    "console": {"publicUrl": "https://example.com", "s3Url": "https://s3.example.com"},
                    "ingress": {"console": {"enabled": True, "hosts": ["example.com"]}},
                },
                "exposes the whole port",
            ),
            ({"ingress": {"s3": {"enabled": True}}}, "ingress.s3.hosts"),
            ({"httpRoute": {"s3": {"enabled": True, "hosts": ["s3.example.com"]}}}, "must name a Gateway"),
            ({"service": {"nodePort": 30000}}, "need service.type NodePort"),
            ({"service": {"type": "NodePort", "loadBalancerClass": "c"}}, "need service.type LoadBalancer"),
        )

    def test_backups_and_restores_that_cannot_work_are_refused(self) -> None:
        claim = {"existingClaim": "shared"}
        bucket = {"destination": "s3://b", "endpoint": "https://s3.invalid", "accessKey": "a", "existingSecret": "s"}
        self.refuses(
            ({"backup": claim | {"restorePoint": "latest"}}, "needs the master key"),
            ({"backup": claim | {"restorePoint": "latest"}, "dev": {"enabled": True}}, "needs the master key"),
            ({"backup": claim | {"restorePoint": "yesterday"}}, "restorePoint"),
            ({"backup": claim | {"retention": "a month"}}, "retention"),
            ({"backup": {"retention": "30d"}}, "Set either backup.destination"),
            ({"backup": bucket | claim}, "Set either backup.destination"),
            ({"backup": {"destination": "s3://b", "endpoint": "https://s3.invalid"}}, "existingSecret"),
            ({"backup": bucket | {"destination": "/backup"}}, "destination"),
            ({"meta": {"settings": {"backup": {"url": "/backup"}}}}, "url"),
            ({"backup": bucket, "common": {"settings": {"backup": {"access_key": "b"}}}}, "settings.backup.access_key"),
            ({"backup": claim, "dev": {"enabled": True, "inMemory": True}}, "dev.inMemory"),
            ({"backup": claim, "meta": {"resources": {"limits": {"memory": "256Mi"}}}}, "at least 512Mi"),
        )

    def test_websites_that_cannot_work_or_share_a_host_are_refused(self) -> None:
        route, on = {"enabled": True, "hosts": ["example.com"]}, {"enabled": True}
        redirecting = on | {"redirectToHttps": True}
        self.refuses(
            ({"ingress": {"website": route}}, "needs website.enabled"),
            ({"website": on, "ingress": {"website": route, "console": route}}, "need another host"),
            ({"website": redirecting}, "needs website.tlsSecrets"),
            ({"website": redirecting | {"tlsSecrets": ["a"]}, "ingress": {"website": route}}, "could loop"),
            ({"website": on | {"service": {"loadBalancerClass": "c"}}}, "website.service.type"),
            ({"website": on | {"domains": ["*.example.com"]}}, "domains"),
        )

    def test_the_schema_refuses_unknown_keys_and_wrong_types(self) -> None:
        self.refuses(
            ({"replicaCount": 3}, "replicaCount"),
            ({"vault": {"token": "secret"}}, "token"),
            ({"meta": {"replica": 3}}, "replica"),
            (storage(main={"disks": 2}), "disks"),
            (storage(main={"size": "10GB"}), "size"),
            (storage(Main=4), "name"),
            (storage("3+1", main=4), "profile"),
            ({"common": {"settings": {"log": {"level": "debug"}}}}, "level"),
            ({"common": {"settings": {"node": {"name": "mine"}}}}, "name"),
            ({"provisioning": {"buckets": [{"name": "photos", "versoning": True}]}}, "versoning"),
            ({"provisioning": {"users": [{"id": "app"}]}}, "secret_key"),
        )

    def test_the_schema_allows_only_documented_settings(self) -> None:
        sections = json.loads((CHART / "values.schema.json").read_text())["definitions"]["settings"]["properties"]
        allowed = {f"{section}.{key}" for section, schema in sections.items() for key in schema["properties"]}
        documented = re.findall(
            r"^\| `(\w+\.\w+)` \|", (REPOSITORY / "docs/reference/settings.md").read_text(), re.MULTILINE
        )
        self.assertEqual(allowed - set(documented), set())
