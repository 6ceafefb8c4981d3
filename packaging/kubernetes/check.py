"""Reads rendered manifests from standard input, and reports inconsistencies. packaging/check runs this script.

    kubectl kustomize … | check.py [PROGRAM]

A schema check can't detect a Service that selects no pod, a pod whose name differs from --cluster, or settings that the program refuses.
PROGRAM is started with each pod's settings and an impossible data directory. If it fails only at the directory, the settings are valid.
"""

import re
import subprocess
import sys

import yaml

# How many seconds a worker may need after its drain time, and how many a controller may need to stop (agent/mod.rs, role.rs).
DRAIN_MARGIN_S = 60
CONTROLLER_STOP_S = 45
NO_DIRECTORY = "/dev/null/chrono-flow"
# The Service of the API.
API_SERVICE = "chrono-flow"

wrong = []


def expect(holds, what):
    if not holds:
        wrong.append(what)


def selects(selector, labels):
    return bool(selector) and selector.items() <= labels.items()


def environment(pod, container, maps):
    """Builds the environment like the kubelet: first envFrom, then env in order. $(NAME) refers to an earlier variable."""
    env = {}
    for source in container.get("envFrom", []):
        env |= maps[source["configMapRef"]["name"]]
    for entry in container.get("env", []):
        if "value" in entry:
            value = re.sub(r"\$\((\w+)\)", lambda name: env.get(name[1], name[0]), entry["value"])
        else:
            path = entry["valueFrom"]["fieldRef"]["fieldPath"]
            label = re.fullmatch(r"metadata\.labels\['(.+)'\]", path)
            value = pod["labels"].get(label[1], "") if label else {"metadata.name": pod["name"]}[path]
        env[entry["name"]] = value
    return env


def pods_of(workload):
    first = workload["spec"].get("ordinals", {}).get("start", 0)
    for ordinal in range(first, first + workload["spec"]["replicas"]):
        labels = workload["spec"]["template"]["metadata"]["labels"] | {"apps.kubernetes.io/pod-index": str(ordinal)}
        yield {"name": f"{workload['metadata']['name']}-{ordinal}", "labels": labels}


# Secrets that are not in the manifests. README.md tells the user to create them.
MADE_BY_HAND = {"chrono-flow-invitation": {"invitation"}}


def check_program(binary, name, env):
    given = {key: value for key, value in env.items() if key.startswith("CHRONO_FLOW_")} | {"CHRONO_FLOW_DATA_DIR": NO_DIRECTORY}
    ended = subprocess.run([binary], env=given, capture_output=True, text=True, timeout=20)
    says = ended.stderr.strip()
    expect(ended.returncode == 1 and f"can't create the data directory {NO_DIRECTORY}" in says, f"{name}: the program says: {says}")


def check_pod(pod, workload, env, secrets, services, binary):
    name, spec = pod["name"], workload["spec"]["template"]["spec"]
    container = spec["containers"][0]
    role = env["CHRONO_FLOW_ROLE"]
    grace, drain = spec["terminationGracePeriodSeconds"], int(env.get("CHRONO_FLOW_DRAIN_S", 10))
    if role == "controller":
        headless = services[workload["spec"]["serviceName"]]
        place = f"{name}.{headless['metadata']['name']}"
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        finds_pods = headless["spec"].get("clusterIP") == "None" and headless["spec"].get("publishNotReadyAddresses")
        expect(finds_pods, f"{place}: its Service must be headless and set publishNotReadyAddresses")
        expect(int(env["CHRONO_FLOW_RPC_LISTEN"].rsplit(":")[-1]) == ports["rpc"], f"{name}: the RPC port differs from the container's")
        members = dict(member.strip().split("=") for member in env["CHRONO_FLOW_CLUSTER"].split(","))
        expect(members.get(env["CHRONO_FLOW_NODE_ID"]) == f"{place}:{ports['rpc']}", f"{name}: wrong address in --cluster: {members}")
        expect(len(members) == workload["spec"]["replicas"], f"{name}: --cluster does not name all pods")
        expect(int(env["CHRONO_FLOW_HTTP_LISTEN"].rsplit(":")[-1]) == ports["http"], f"{name}: the API port differs from the container's")
        hosts = {host.strip() for host in env["CHRONO_FLOW_HTTP_HOST"].split(",")}
        expect({place, API_SERVICE} <= hosts, f"{name}: the API refuses requests to {place} or {API_SERVICE}: {hosts}")
        expect(grace >= CONTROLLER_STOP_S, f"{name}: a grace period of {grace} s is too short")
    else:
        expect(env["CHRONO_FLOW_NODE_ID"] == name and "CHRONO_FLOW_RPC_LISTEN" not in env and "ports" not in container, f"{name}: {env}")
        expect(grace >= drain + DRAIN_MARGIN_S, f"{name}: a grace period of {grace} s is too short for a drain time of {drain} s")
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    claims = {claim["metadata"]["name"] for claim in workload["spec"]["volumeClaimTemplates"]}
    volume_root = env["CHRONO_FLOW_DATA_DIR"].removesuffix("/data")
    expect(volume_root in [mounts[claim] for claim in claims], f"{name}: its data directory is not on a persistent volume")
    for init in spec["initContainers"]:
        expect(init["image"] == container["image"], f"{name}: {init['name']} has another image")
        is_in_volume = any(mount in container["volumeMounts"] and mount["mountPath"] == volume_root for mount in init["volumeMounts"])
        expect(is_in_volume and init["workingDir"] == volume_root, f"{name}: {init['name']} does not start in the volume with the data")
    files = set()
    for volume in spec["volumes"]:
        if "secret" in volume:
            keys = (secrets | MADE_BY_HAND)[volume["secret"]["secretName"]]
            items = volume["secret"].get("items") or [{"key": key, "path": key} for key in keys]
            expect(all(item["key"] in keys for item in items), f"{name}: the Secret lacks a key")
            files |= {f"{mounts[volume['name']]}/{item['path']}" for item in items}
    for variable in [variable for variable in env if variable.endswith("_FILE")]:
        expect(env[variable] in files, f"{name}: {variable} is {env[variable]}, but the mounted files are {sorted(files)}")
    if binary:
        check_program(binary, name, env)


def main():
    binary = sys.argv[1] if len(sys.argv) > 1 else None
    things = [thing for thing in yaml.safe_load_all(sys.stdin) if thing]
    of = lambda kind: {thing["metadata"]["name"]: thing for thing in things if thing["kind"] == kind}
    maps = {name: thing["data"] for name, thing in of("ConfigMap").items()}
    secrets = {name: set(thing["data"]) for name, thing in of("Secret").items()}
    services, pods = of("Service"), []
    for workload in of("StatefulSet").values():
        for pod in pods_of(workload):
            pods.append(pod)
            env = environment(pod, workload["spec"]["template"]["spec"]["containers"][0], maps)
            check_pod(pod, workload, env, secrets, services, binary)
        labels = workload["spec"]["template"]["metadata"]["labels"]
        expect(selects(workload["spec"]["selector"]["matchLabels"], labels), f"{workload['metadata']['name']}: wrong selector")
    selectors = [(thing, thing["spec"]["selector"]) for thing in services.values()]
    selectors += [(thing, thing["spec"]["selector"]["matchLabels"]) for thing in of("PodDisruptionBudget").values()]
    selectors += [(thing, thing["spec"]["podSelector"]["matchLabels"]) for thing in of("NetworkPolicy").values()]
    for thing, selector in selectors:
        expect(any(selects(selector, pod["labels"]) for pod in pods), f"{thing['kind']} {thing['metadata']['name']} selects no pod")
    for line in wrong:
        print(f"wrong: {line}", file=sys.stderr)
    if wrong or not pods:
        return 1
    print(f"{len(things)} resources, {len(pods)} pods")
    return 0


sys.exit(main())
