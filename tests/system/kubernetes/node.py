"""node.py FOLDER PAUSE_IMAGE: the first process of a one-node Kubernetes. kube.py starts it in new namespaces.

    pods 10.244.0.0/24 ─(NAT)─ node 192.0.2.1 ─── nat 192.0.2.2 ─(NAT)─ office 192.168.7.2

No route leads anywhere else, and the host's kernel settings are read-only.
"""

import json
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

ADDRESS = "192.0.2.1"
PODS, SERVICES = "10.244.0.0/24", "10.96.0.0/16"
WEB_ADDRESS = "10.96.0.80"  # of the only Service that DNS knows, `web.shop.svc`
# kubelet insists on reading these values.
KERNEL_SETTINGS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
                   "kernel/keys/root_maxkeys": 1_000_000, "kernel/keys/root_maxbytes": 25_000_000}
MASQUERADE = "table ip out { chain out { type nat hook postrouting priority 99; oifname wan masquerade; }; }"
NETWORK = f"""
    hostname node
    ip netns add nat; ip netns add office
    ip link add wan type veth peer wan netns nat
    ip -n nat link add lan type veth peer lan netns office
    up() {{ ip $3 address add $2/24 dev $1; ip $3 link set $1 up; ip $3 link set lo up; }}
    up wan {ADDRESS}; up wan 192.0.2.2 '-n nat'; up lan 192.168.7.1 '-n nat'; up lan 192.168.7.2 '-n office'
    ip -n office route add default via 192.168.7.1
    ip route add {SERVICES} dev wan
    nft '{MASQUERADE}'; ip netns exec nat nft '{MASQUERADE}'
    ip netns exec nat sysctl -q net.ipv4.ip_forward=1
"""


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def control_groups() -> dict[str, str]:
    """This process's group in each hierarchy, by the hierarchy's folder."""
    rows = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return {kind.removeprefix("name=") or "unified": path for _, kind, path in rows}


def isolate() -> None:
    shell("mount -r -t sysfs sysfs /sys")
    shell("for at in /run /var/lib /var/log /sys/fs/cgroup; do mount -t tmpfs - $at; done")
    for kind in control_groups().keys() - {"unified"}:
        options = "none,name=systemd" if kind == "systemd" else kind
        shell(f"mount --mkdir -t cgroup -o {options} cgroup /sys/fs/cgroup/{kind}")
    shell("for at in /proc/sys /proc/sys/net; do mount -B $at $at; done; mount -o remount,bind,ro /proc/sys")
    stand_ins = {f"/proc/sys/{name}": value for name, value in KERNEL_SETTINGS.items()}
    for number, (path, text) in enumerate({**stand_ins, "/etc/resolv.conf": f"nameserver {ADDRESS}"}.items()):
        shell(f"echo {text} >/run/file{number}; mount -B /run/file{number} {path}")
    shell("mount --make-rshared /")


def configure(folder: Path, pause_image: str) -> None:
    """One self-signed certificate serves as the CA, as the server's, and as every client's."""
    shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout key.pem -out cert.pem "
          f"-subj /O=system:masters/CN=test -addext subjectAltName=IP:{ADDRESS}")
    files = {
        "kubeconfig": {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "shop"}}],
            "clusters": [{"name": "test",
                          "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": "cert.pem"}}],
            "users": [{"name": "test", "user": {"client-certificate": "cert.pem", "client-key": "key.pem"}}]},
        "kubelet.yml": {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": "cert.pem"}},
            "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "volumePluginDir": "/run/plugins",
            "protectKernelDefaults": True, "failCgroupV1": False, "failSwapOn": False,
            "makeIPTablesUtilChains": False, "oomScoreAdj": 0},
        "pods.conf": {"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": True,
                      "hairpinMode": True, "ipam": {"type": "host-local", "subnet": PODS}},
    }
    for name, content in files.items():
        Path(name).write_text(json.dumps(content))
    shell("install -D -t cni pods.conf")
    Path("containerd.toml").write_text(f"""version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
        [plugins."io.containerd.grpc.v1.cri"]
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{folder}/cni"}}
        sandbox_image = "{pause_image}"
        disable_apparmor = true
        restrict_oom_score_adj = true
    """)


def start(command: str, after: str = "true") -> None:
    """kube.py has the deadline for the condition `after`."""
    while subprocess.run(after.split(), capture_output=True, check=False).returncode:
        threading.Event().wait(1)
    shell(f"({command} || kill -USR1 1) >{command.split(maxsplit=1)[0]}.log 2>&1 &")


def main(folder: Path, pause_image: str) -> None:
    if os.getpid() != 1:
        sys.exit("node.py changes mounts and networks, so it runs only in the namespaces that kube.py makes")
    signal.signal(signal.SIGUSR1, lambda *_: sys.exit("a program of the node has failed"))
    os.chdir(folder)
    isolate()
    shell(NETWORK)
    configure(folder, pause_image)
    start("etcd --data-dir /var/lib/etcd")
    start("containerd --config containerd.toml")
    start("dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --address=/#/ "
          f"--host-record=web.shop.svc.cluster.local,{WEB_ADDRESS}")
    start(f"kube-apiserver --advertise-address {ADDRESS} --etcd-servers http://127.0.0.1:2379 "
          f"--service-cluster-ip-range {SERVICES} --authorization-mode RBAC --client-ca-file cert.pem "
          "--tls-cert-file cert.pem --tls-private-key-file key.pem --kubelet-preferred-address-types InternalIP "
          "--kubelet-client-certificate cert.pem --kubelet-client-key key.pem --service-account-issuer test "
          "--service-account-key-file cert.pem --service-account-signing-key-file key.pem")
    alone = "--kubeconfig kubeconfig --leader-elect=false --secure-port 0"
    start(f"kube-scheduler {alone}", after="kubectl get --raw /readyz")
    start(f"kube-controller-manager {alone} --flex-volume-plugin-dir /run/plugins")
    start(f"kubelet --kubeconfig kubeconfig --config kubelet.yml --node-ip {ADDRESS}",
          after="ctr --namespace k8s.io images import images.tar")
    start(f"kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --cluster-cidr {PODS} --masquerade-all "
          "--conntrack-max-per-core 0 --oom-score-adj 0", after="kubectl wait --for condition=Ready node/node")
    while True:
        os.wait()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
