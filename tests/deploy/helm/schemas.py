"""Validation of objects against the schemas of Kubernetes, and of the operators that the chart supports."""

import functools
import json
import os
import subprocess
from pathlib import Path
from typing import Any

import jsonschema
import kubernetes_validate
import tools
import yaml
from paths import CACHE
from releases import Object

# The oldest version that Chart.yaml allows, and a recent one.
KUBERNETES_VERSIONS = ("1.27", "1.34")

# Go modules, and the files in them that define custom resources.
DEFINITIONS = {
    "github.com/cert-manager/cert-manager@v1.16.2": [
        "deploy/crds/crd-certificates.yaml",
        "deploy/crds/crd-issuers.yaml",
    ],
    "github.com/prometheus-operator/prometheus-operator@v0.79.2": [
        "example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml",
        "example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml",
    ],
    "sigs.k8s.io/gateway-api@v1.2.1": ["config/crd/standard/gateway.networking.k8s.io_httproutes.yaml"],
}


@functools.cache
def definitions() -> list[Object]:
    """Returns the CustomResourceDefinitions. The first call downloads their modules into $CAIRN_CACHE."""
    environment = os.environ | {"GOMODCACHE": str(CACHE / "go-modules"), "GOFLAGS": "-modcacherw"}
    found = []
    for module, files in DEFINITIONS.items():
        command = [tools.find("go", "go-nocgo"), "mod", "download", "-json", module]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise tools.MissingProgram(f"cannot download {module}:\n{result.stdout}{result.stderr}")
        directory = Path(json.loads(result.stdout)["Dir"])
        found += [yaml.load((directory / file).read_text(), yaml.CSafeLoader) for file in files]
    return found


def closed(schema: Any) -> Any:
    """Returns a schema that rejects unknown fields, which Kubernetes would drop."""
    if not isinstance(schema, dict):
        return schema
    result = {key: closed(value) for key, value in schema.items()}
    if schema.get("type") == "object" and "properties" in schema:
        result.setdefault("additionalProperties", False)
    return result


def validate(item: Object) -> None:
    """Raises `jsonschema.ValidationError` if an object does not match the schema of its kind."""
    group, _, version = item["apiVersion"].rpartition("/")
    for definition in definitions():
        spec = definition["spec"]
        if (spec["group"], spec["names"]["kind"]) == (group, item["kind"]):
            [schema] = [served["schema"]["openAPIV3Schema"] for served in spec["versions"] if served["name"] == version]
            jsonschema.Draft7Validator(closed(schema)).validate(item)
            return
    for kubernetes in KUBERNETES_VERSIONS:
        kubernetes_validate.validate(item, kubernetes, strict=True)
