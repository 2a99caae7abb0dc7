"""Releases of the chart, rendered without a cluster."""

import functools
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import tools
import yaml
from paths import REPOSITORY

CHART = REPOSITORY / "helm/cairn"
VALUES = sorted([*(REPOSITORY / "tests/deploy/helm/values").glob("*.yaml"), *CHART.glob("values-*.yaml")])
NAMESPACE = "store"

# An object of Kubernetes, or a part of one.
Object = dict[str, Any]


class Refused(Exception):
    """Values that Helm does not render. The text is Helm's message."""


@dataclass(frozen=True)
class Release:
    objects: list[Object]

    def of_kind(self, *kinds: str) -> list[Object]:
        return [item for item in self.objects if item["kind"] in kinds]

    def get(self, kind: str, name: str) -> Object:
        [found] = [item for item in self.of_kind(kind) if item["metadata"]["name"] == name]
        return found

    def pods(self) -> Iterator[tuple[Object, Object]]:
        """Yields every object that is or creates pods, with the pod or its template."""
        for item in self.of_kind("Pod", "Job", "CronJob", "StatefulSet", "Deployment"):
            yield item, pod_of(item)


def pod_of(item: Object) -> Object:
    spec = item["spec"].get("jobTemplate", item)["spec"]
    return spec.get("template", item)


def variables(container: Object) -> dict[str, str]:
    """Returns the variables of a container that have a literal value."""
    return {variable["name"]: variable["value"] for variable in container["env"] if "value" in variable}


def render(
    values: Object | Path, *options: str, name: str = "cairn", helm: Path | None = None, chart: Path = CHART
) -> Release:
    """Runs `helm template`. Raises `Refused` if that fails."""
    text = values.read_text() if isinstance(values, Path) else json.dumps(values)
    command = [helm or tools.helm(), "template", name, chart, "--namespace", NAMESPACE, "--values", "-", *options]
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise Refused(result.stderr)
    return Release([item for item in yaml.load_all(result.stdout, yaml.CSafeLoader) if item])


def notes(values: Object) -> str:
    """Returns the text that Helm prints after an installation."""
    command = [tools.helm(), "install", "cairn", CHART, "--dry-run=client", "--values=-"]
    output = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=True).stdout
    return output.partition("\nNOTES:")[2]


@functools.cache
def matrix() -> dict[str, Release]:
    """Returns the release for each file in values/ and each values-*.yaml of the chart, by the name of the file."""
    return {path.stem: render(path) for path in VALUES}
