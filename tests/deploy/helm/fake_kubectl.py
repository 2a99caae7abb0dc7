"""Stands in for `kubectl` during a rotation of the root keys. Its state is the JSON file $FAKE_STATE.

The state has the `workloads`, the `secrets`, the secret key of each of the `pods`, the pod that the cluster cannot spare
as `needed`, the `status`, and the `changes` so far.
"""

import base64
import json
import os
import sys
from pathlib import Path

path = Path(os.environ["FAKE_STATE"])
state = json.loads(path.read_text())
verb, target, *rest = sys.argv[1:]
name = target.rpartition("/")[2]
workloads = {workload["metadata"]["name"]: workload for workload in state["workloads"]}
code = 0

if target.startswith("secret/"):
    data = state["secrets"][name]
    if verb == "patch":
        data = {key: value for key, value in (data | json.load(sys.stdin)["data"]).items() if value}
        state["secrets"][name] = data
    print(json.dumps({"metadata": {}, "data": data}))
elif verb == "get" and "/" not in target:
    print(json.dumps({"items": state["workloads"]}))
elif verb in ("get", "patch"):
    counts = dict.fromkeys(("replicas", "updatedReplicas", "availableReplicas"), workloads[name]["spec"]["replicas"])
    state["changes"] += [f"patch {name}"] if verb == "patch" else []
    print(json.dumps(workloads[name] | {"status": counts}))
elif verb == "delete":
    variables = workloads[name.rpartition("-")[0]]["spec"]["template"]["spec"]["containers"][0]["env"]
    [source] = (one["valueFrom"]["secretKeyRef"] for one in variables if one["name"] == "CAIRN_ROOT_SECRET_KEY")
    state["pods"][name] = base64.b64decode(state["secrets"][source["name"]][source["key"]]).decode()
    state["changes"].append(f"delete {name}")
elif "env" in rest:
    print(f"HOME=/\nCAIRN_ROOT_SECRET_KEY={state['pods'].get(name, 'old')}")
elif "status" in rest:
    print(json.dumps(state["status"]))
elif "--cancel" in rest:
    state["changes"].append(f"cancel {name}")
elif name == state["needed"]:
    code = 2

path.write_text(json.dumps(state))
sys.exit(code)
