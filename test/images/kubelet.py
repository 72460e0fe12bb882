"""Stands in for Kubernetes in test/container, for a file with a Secret, a ConfigMap and a StatefulSet.

  kubelet.py FILE validate      fails unless each object fits the schemas of Kubernetes, without unknown fields
  kubelet.py FILE run FOLDER    makes the missing volumes in that folder, and prints the options of "podman run"
  kubelet.py FILE args          prints the container's arguments
  kubelet.py FILE PROBE         prints the command of a probe, such as readinessProbe

Each word is printed on a line of its own.
"""
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kubernetes_validate import utils

Object = dict[str, Any]
VERSIONS = "1.25", "1.37"


def make_volumes(objects: Object, folder: Path) -> None:
    """As in a pod, the volumes belong to root and to the group fsGroup."""
    stateful_set, secret = objects["StatefulSet"]["spec"], objects["Secret"]
    pod = stateful_set["template"]["spec"]
    secrets = {secret["metadata"]["name"]: secret["stringData"]}
    config_maps = {objects["ConfigMap"]["metadata"]["name"]: objects["ConfigMap"]["data"]}
    for volume in pod["volumes"] + [claim["metadata"] for claim in stateful_set["volumeClaimTemplates"]]:
        path = folder / volume["name"]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, pod["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        if "secret" in volume:
            for name, text in secrets[volume["secret"]["secretName"]].items():
                (path / name).write_text(text)
                (path / name).chmod(volume["secret"]["defaultMode"])
        if "configMap" in volume:
            for name, text in config_maps[volume["configMap"]["name"]].items():
                (path / name).write_text(text)


def list_options(pod: Object, folder: Path) -> Iterator[str]:
    container, = pod["containers"]
    security = pod["securityContext"] | container["securityContext"]
    yield f"--user={security['runAsUser']}:{security['runAsGroup']}"
    yield f"--group-add={security['fsGroup']}"
    yield f"--cap-drop={','.join(security['capabilities']['drop'])}"
    yield f"--stop-timeout={pod['terminationGracePeriodSeconds']}"
    yield f"--memory={container['resources']['limits']['memory'].removesuffix('i')}"
    yield "--no-healthcheck"
    if security["readOnlyRootFilesystem"]:
        yield from ("--read-only", "--read-only-tmpfs=false")
    if not security["allowPrivilegeEscalation"]:
        yield "--security-opt=no-new-privileges"
    for variable in container["env"]:
        yield f"--env={variable['name']}={variable['value']}"
    for mount in container["volumeMounts"]:
        yield f"--volume={folder / mount['name']}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}"


def main(file: str, command: str, folder: str = "") -> None:
    objects = {item["kind"]: item for item in utils.resources_from_file(file)}
    pod = objects["StatefulSet"]["spec"]["template"]["spec"]
    if command == "validate":
        for version in VERSIONS:
            for item in objects.values():
                utils.validate(item, version, strict=True)
    elif command == "run":
        make_volumes(objects, Path(folder))
        print(*list_options(pod, Path(folder)), sep="\n")
    elif command == "args":
        print(*pod["containers"][0]["args"], sep="\n")
    else:
        print(*pod["containers"][0][command]["exec"]["command"], sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
