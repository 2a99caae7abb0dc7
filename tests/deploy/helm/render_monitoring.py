"""The alert rules, the dashboard and the ServiceMonitor of the chart."""

import json
import re

import tools
import yaml
from cases import Case, selects
from paths import REPOSITORY
from releases import NAMESPACE, Object, matrix, pod_of


class Monitoring(Case):
    def rules(self) -> Object:
        return matrix()["production"].get("PrometheusRule", "cairn")["spec"]

    def queries(self) -> list[str]:
        dashboard = json.loads(matrix()["production"].get("ConfigMap", "cairn-dashboard")["data"]["cairn.json"])
        return [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]

    def test_services_are_monitored_after_argo_cd_has_replaced_their_instance_label(self) -> None:
        release = matrix()["production"]
        selector = release.get("ServiceMonitor", "cairn")["spec"]["selector"]["matchLabels"]
        for name in ("console", "meta", "storage"):
            labels = release.get("Service", f"cairn-{name}")["metadata"]["labels"]
            self.assertTrue(selects(selector, labels | {"app.kubernetes.io/instance": "application"}))

    def test_prometheus_sends_the_generated_token_that_all_servers_require(self) -> None:
        release, namespace = matrix()["production"], self.namespace()
        namespace.install(release)
        [endpoint] = release.get("ServiceMonitor", "cairn")["spec"]["endpoints"]
        token = endpoint["authorization"]["credentials"]
        self.assertEqual(len(namespace.api.secret(token["name"])[token["key"]]), 64)
        for workload in [*release.of_kind("StatefulSet"), release.get("Deployment", "cairn-gateway")]:
            volume = {"name": "metrics", "secret": {"secretName": token["name"]}}
            self.assertIn(volume, pod_of(workload)["spec"]["volumes"])

    def test_promtool_accepts_the_alerts_and_the_queries_of_the_dashboard(self) -> None:
        queries = [{"record": "query", "expr": text.replace("$__rate_interval", "5m")} for text in self.queries()]
        file = self.directory() / "rules.yaml"
        file.write_text(yaml.safe_dump({"groups": [*self.rules()["groups"], {"name": "dashboard", "rules": queries}]}))
        self.succeeds(tools.promtool(), "check", "rules", "--lint=none", file)

    def test_a_cluster_without_a_gateway_raises_one_critical_alert(self) -> None:
        labels = f'job="cairn",namespace="{NAMESPACE}",kind="no-gateway"'
        series = [{"series": f"cairn_cluster_problems{{{labels}}}", "values": "1x3"}]
        alerts = 'count by (severity) (ALERTS{alertstate="firing"})'
        check = {"expr": alerts, "eval_time": "3m", "exp_samples": [{"labels": '{severity="critical"}', "value": 1}]}
        self.check_alerts(series, check)

    def test_an_expiring_certificate_raises_an_alert_only_for_this_release(self) -> None:
        series = [
            {
                "series": f'cairn_rpc_certificate_expiry_time_seconds{{job="cairn",namespace="{namespace}"}}',
                "values": "86400",
            }
            for namespace in (NAMESPACE, "other")
        ]
        alerts = 'count by (namespace) (ALERTS{alertname="CairnNodeCertificateExpiring",alertstate="firing"})'
        check = {
            "expr": alerts,
            "eval_time": "1m",
            "exp_samples": [{"labels": f'{{namespace="{NAMESPACE}"}}', "value": 1}],
        }
        self.check_alerts(series, check)

    def check_alerts(self, series: list[Object], check: Object) -> None:
        test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
        directory = self.directory()
        (directory / "rules.yaml").write_text(yaml.safe_dump(self.rules()))
        (directory / "test.yaml").write_text(yaml.safe_dump({"rule_files": ["rules.yaml"], "tests": [test]}))
        self.succeeds(tools.promtool(), "test", "rules", directory / "test.yaml")

    def test_metrics_and_kinds_of_problems_agree_with_the_manual(self) -> None:
        pages = ("reference/findings.md", "reference/metrics.md")
        manual = "".join((REPOSITORY / "docs" / page).read_text() for page in pages)
        alerts = {rule["alert"]: rule["expr"] for group in self.rules()["groups"] for rule in group["rules"]}
        text = " ".join([*alerts.values(), *self.queries()])
        metrics = {re.sub("_(bucket|sum|count)$", "", name) for name in re.findall(r"\b(?:cairn|process)_\w+", text)}
        kinds = {kind for pattern in re.findall(r'kind[=!]~"([^"]+)"', text) for kind in pattern.split("|")}
        self.assertTrue(metrics and kinds)
        self.assertEqual([name for name in metrics | kinds if f"`{name}`" not in manual], [])
