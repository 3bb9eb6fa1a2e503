"""A real Kubernetes for one test program. It ends with that program, even after a crash."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import unittest
from pathlib import Path
from typing import Any

from tests.fixtures.harness import ROOT, until
from tests.system.kubernetes import images
from tests.system.kubernetes import node

VERSION = "1.34"
CHART = ROOT / "deploy/helm/jetway"
Object = dict[str, Any]


def tools() -> Path:
    """The folder with the programs of Kubernetes and Helm, which Debian lacks."""
    folder = Path.home() / f".cache/jetway/kubernetes-{VERSION}"
    if not (folder / "bin/helm").exists():
        if not shutil.which("micromamba"):
            raise unittest.SkipTest("missing: micromamba, which installs Kubernetes from conda-forge")
        images.run(["micromamba", "create", "--yes", "--prefix", folder, "-c", "conda-forge", "etcd", "kubernetes-helm",
                    *(f"kubernetes-{part}={VERSION}" for part in ("server", "node", "client"))], timeout=900)
    return folder / "bin"


def remove_group(group: Path) -> bool:
    for path, _, _ in os.walk(group, topdown=False):
        Path(path).rmdir()
    return True


class Kubernetes:
    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        if os.geteuid() != 0 or "memory" not in node.control_groups():
            raise unittest.SkipTest("the test cluster needs root and cgroup v1")
        engine = images.engine_with_images()
        self.folder = engine.temporary_folder()
        self.environment = {"PATH": f"{tools()}:/usr/sbin:/usr/bin", "HOME": str(self.folder),
                            "KUBECONFIG": str(self.folder / "kubeconfig")}
        engine.docker("save", "-o", self.folder / "images.tar",
                      images.AGENT, images.BUSYBOX, images.WORKER, images.PSQL, images.RENDERER, images.BROKEN)
        enter = "".join(f"echo $$ >'{group}/cgroup.procs'; " for group in self._make_groups(cleanup))
        process = subprocess.Popen(
            ["sh", "-ec", enter + 'exec "$@"', "-", "setpriv", "--pdeathsig=KILL", "unshare", "--net", "--uts", "--ipc",
             "--cgroup", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B", node.__file__, self.folder,
             images.BUSYBOX], env=self.environment)
        cleanup.callback(process.wait)
        cleanup.callback(process.kill)
        try:
            until(lambda: (self.folder / "kube-proxy.log").exists() or process.poll(), 400, "the node", every=0.2)
            assert process.poll() is None, "the node has ended"
        except AssertionError:
            for log in self.folder.glob("*.log"):
                print(f"--- {log.name}\n{log.read_text()[-2000:]}")
            raise
        pid = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().strip()
        self.inside = ["nsenter", "--target", pid, "--net", "--mount"]
        self.on_node = ["nsenter", "--target", pid, "--net"]
        self.in_office = ["nsenter", f"--net=/proc/{pid}/root/run/netns/office"]
        self.kubectl("create", "namespace", "shop")
        self.kubectl("label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("wait", "--for=create", "serviceaccount/default", "--timeout=200s")

    def _make_groups(self, cleanup: contextlib.ExitStack) -> list[Path]:
        """They are below this process's own groups, whose limits therefore apply."""
        groups = [Path(f"/sys/fs/cgroup/{kind}{path}", self.folder.name)
                  for kind, path in node.control_groups().items()]
        groups = [group for group in groups if group.parent.exists()]
        for group in groups:
            group.mkdir()
            cleanup.callback(until, lambda group=group: remove_group(group), 60, f"the end of {group}", 0.2)
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (group / name).exists():
                    (group / name).write_text((group.parent / name).read_text())
        return groups

    def run(self, *command: object, check: bool = True) -> str:
        return images.run([*self.inside, *command], env=self.environment, check=check).stdout

    def kubectl(self, *arguments: object, check: bool = True) -> str:
        return self.run("kubectl", *arguments, check=check)

    def file(self, content: Object | str) -> Path:
        path = self.folder / "input.yml"
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def pods(self, selector: str) -> list[Object]:
        return json.loads(self.kubectl("get", "pods", "--selector", selector, "--output=json"))["items"]

    def start_pod(self, name: str, image: str, script: str) -> None:
        restricted = {"runAsNonRoot": True, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"},
                      "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        container = {"name": name, "image": image, "imagePullPolicy": "Never", "command": ["sh", "-c", script],
                     "securityContext": restricted}
        self.kubectl("create", "-f", self.file({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"containers": [container], "terminationGracePeriodSeconds": 1}}))
        self.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=200s")

    def signal(self, pod: Object, name: str) -> None:
        container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        self.run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal", name, container)
