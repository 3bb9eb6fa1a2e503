"""The chart and the workers of deploy/helm in a real cluster. node.py shows the network."""

import contextlib
import itertools
import json
import re
import signal
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.applied_mesh import AppliedMesh
from tests.system.kubernetes import images
from tests.system.kubernetes import node
from tests.system.kubernetes.kube import CHART, Kubernetes, Object

GATEWAY, WORKERS = "app.kubernetes.io/name=jetway", "app=workers"
MESH = """
services: [{name: upper, policy: pool, wait: 10m, reruns: 2}]
access:
  db: {call: ["role:cluster"], offer: [office]}
  web: {call: [office], offer: ["role:cluster"]}
  upper: {call: [office], offer: ["role:worker"]}
"""
OFFICE = """    services: [{name: db, address: "tcp://127.0.0.1:5432", check: {interval: 1s}}]
    forwards: [{listen: 8080, to: web}]
"""
VALUES = {
    "image": images.AGENT,
    "strictReady": True,
    "exports": {"web": {"address": "http://web.shop.svc:80", "check": "http=/hostname interval=5s"}},
    "imports": {"db": {"port": 5432, "from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}},
    "networkPolicy": {"enabled": True},  # the API server validates it, but this cluster's network doesn't enforce it
}
QUERY = "psql -h $DB_SERVICE_HOST -U test postgres -Atc 'select 6 * 7 from pg_sleep(0.1)'"
FETCH = "curl --noproxy '*' -sSf http://127.0.0.1:8080/hostname"


def eventually(condition: Callable[[], object], what: str) -> None:
    until(condition, 240, what, every=1)


def container_of(pod: Object) -> Object:
    return pod["status"].get("containerStatuses", [{}])[0]


class InKubernetes(AppliedMesh):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Kubernetes(cls.enterClassContext(contextlib.ExitStack()))
        cls.kubectl = cls.cluster.kubectl

    def setUp(self) -> None:
        super().setUp()
        self.addCleanup(self.clear_cluster)
        self.at_hub("init", "--address", f"{node.ADDRESS}:9001", "--machine", "hub")
        self.start_machine("hub")
        self.succeeds(self.apply(MESH))
        self.succeeds(run_jetway("join", self.at_hub("invite", "office").split()[-1], "--file", self.file("office"),
                                 inside=self.cluster.in_office))
        self.file("office").write_text(self.file("office").read_text() + OFFICE)
        self.start_machine("office")
        self.has_serial(1)

    def clear_cluster(self) -> None:
        print(self.kubectl("get", "pods,events"))
        for selector in (GATEWAY, WORKERS):
            print(self.kubectl("logs", "--prefix", "--tail=30", "--selector", selector, check=False))
        self.cluster.run("helm", "uninstall", "mesh", "--ignore-not-found")
        self.kubectl("delete", "deployments,replicasets,pods,services,secrets", "--all", "--now")

    def at_hub(self, *arguments: object) -> str:
        return self.succeeds(run_jetway(*arguments, "--file", self.file("hub"), inside=self.cluster.on_node))

    def start_machine(self, name: str) -> None:
        place = self.cluster.on_node if name == "hub" else self.cluster.in_office
        self.routers[name] = self.world.router(self.file(name), name, wrapper=place).ready()

    def store_token(self, secret: str, role: str) -> None:
        line = self.at_hub("invite", f"{role}-*", "--role", role, "--ephemeral", "--uses", 100)
        self.kubectl("create", "secret", "generic", secret, f"--from-literal=token={line}")

    def members(self) -> set[str]:
        rows = json.loads(self.at("hub", "members", "--json").stdout)["members"]
        return {row["machineId"] for row in rows} - {"hub", "office"}

    def has_pods(self, selector: str, count: int, **status: object) -> None:
        eventually(lambda: [{key: container_of(pod).get(key) for key in status} for pod in self.cluster.pods(selector)]
                   == [status] * count, f"{count} pods with {status}")

    def has_rolled_out(self) -> None:
        self.kubectl("rollout", "status", "deployment/mesh-gateway", "--timeout=280s")
        self.has_pods(GATEWAY, 2, ready=True, restartCount=0)

    def install(self, *options: str) -> None:
        self.cluster.run("helm", "upgrade", "--install", "mesh", CHART, "--values", self.cluster.file(VALUES), *options)
        self.has_rolled_out()

    def start_postgres(self) -> None:
        data = self.world.folder / "postgres"
        self.world.folder.chmod(0o755)
        images.run(["install", "-d", "--owner=nobody", data])
        user = [*self.cluster.in_office, "setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
        images.run([*user, images.postgres_program("initdb"), "--no-sync", "--auth=trust", "--username=test", data])
        self.world.process("postgres", *user, images.postgres_program("postgres"), "-D", data, "-k", data)

    def start_shop(self) -> None:
        self.start_postgres()
        self.cluster.start_pod("web", images.BUSYBOX, "httpd -f -p 8080 -h /etc")
        self.kubectl("expose", "pod/web", "--port=80", "--target-port=8080", "--cluster-ip", node.WEB_ADDRESS)
        self.store_token("jetway-token", "cluster")
        self.install()
        self.cluster.start_pod("client", images.PSQL, "sleep 86400")
        self.calls_work()

    def calls_work(self) -> None:
        eventually(lambda: self.kubectl("exec", "client", "--", "sh", "-c", QUERY, check=False) == "42\n", "a query")
        eventually(lambda: images.run([*self.cluster.in_office, "sh", "-c", FETCH], check=False).stdout == "web\n",
                   "an answer of the Service")

    def get(self, pod: Object, path: str) -> str:
        return self.cluster.run("curl", "-sS", f"http://{pod['status']['podIP']}:7931{path}")

    def test_the_namespace_refuses_a_pod_that_is_not_restricted(self) -> None:
        with self.assertRaisesRegex(RuntimeError, 'violates PodSecurity "restricted'):
            self.kubectl("run", "plain", "--image", images.BUSYBOX, "--dry-run=server")

    def test_no_connection_fails_during_a_rolling_restart_or_an_upgrade(self) -> None:
        self.start_shop()
        old = self.members()
        self.cluster.start_pod("load", images.PSQL, f"while true; do {QUERY} || echo failed; done")
        loop = f"trap 'exit 0' TERM; while true; do {FETCH} || echo failed; done"
        fetches = self.world.process("fetches", *self.cluster.in_office, "sh", "-c", loop)

        def answers() -> list[list[str]]:
            return [self.kubectl("logs", "load").splitlines(), fetches.text().splitlines()]
        eventually(lambda: all(answers()), "the load")
        self.kubectl("rollout", "restart", "deployment/mesh-gateway")
        self.has_rolled_out()
        self.install("--set=imports.another.port=80")  # it takes the port number that `db` had
        before = answers()
        eventually(lambda: all(len(now) > len(then) for now, then in zip(answers(), before, strict=True)), "more load")
        self.assertEqual([set(lines) for lines in answers()], [{"42"}, {"web"}])
        print("queries and fetches:", *map(len, before))
        eventually(lambda: len(now := self.members()) == 2 and not now & old, "only the new members")
        self.assertIn("\njetway_", self.get(self.cluster.pods(GATEWAY)[0], "/metrics"))
        self.assertIn("web", self.kubectl("exec", "deployment/mesh-gateway", "--", "/jetway", "services"))
        self.assertEqual(self.kubectl("get", "pdb/mesh-gateway", "-o", "jsonpath={.status.disruptionsAllowed}"), "1")
        self.assertNotIn("warning:", self.kubectl("logs", "--tail=-1", "--selector", GATEWAY))
        self.assertIsNone(fetches.end())  # its next fetch would wait for the service
        self.cluster.run("helm", "uninstall", "mesh")
        eventually(lambda: not self.members(), "a mesh without pods")

    def test_pods_outlast_an_outage_and_restarted_containers_stay_the_same_members(self) -> None:
        self.start_shop()
        members = self.members()
        for router in self.routers.values():
            router.signal(signal.SIGTERM)
            router.wait()
        self.has_pods(GATEWAY, 2, ready=False, restartCount=0)
        for pod, name in zip(self.cluster.pods(GATEWAY), ("SIGKILL", "SIGTERM"), strict=True):
            self.assertEqual((self.get(pod, "/healthz"), self.get(pod, "/readyz")), ("ok\n", "no route to the mesh\n"))
            self.cluster.signal(pod, name)
        self.has_pods(GATEWAY, 2, started=True, ready=False, restartCount=1)
        self.kubectl("scale", "deployment/mesh-gateway", "--replicas=3")
        eventually(lambda: self.kubectl("logs", "--selector", GATEWAY, check=False).count("waiting for the issuer") > 1,
                   "a long wait of the new pod")
        for machine in ("hub", "office"):
            self.start_machine(machine)
        self.has_pods(GATEWAY, 3, ready=True)
        self.assertCountEqual([container_of(pod)["restartCount"] for pod in self.cluster.pods(GATEWAY)], [0, 1, 1])
        eventually(lambda: members < self.members(), "the same members")
        self.kubectl("scale", "deployment/mesh-gateway", "--replicas=2")
        self.calls_work()

    def scale_workers(self, count: int) -> None:
        self.kubectl("scale", "deployment/workers", f"--replicas={count}")
        self.has_pods(WORKERS, count, ready=True)

    def test_every_job_is_answered_while_workers_come_and_go_and_one_is_killed(self) -> None:
        self.store_token("worker-token", "worker")
        manifest = images.with_test_images(CHART.with_name("workers.yml").read_text())
        self.kubectl("apply", "-f", self.cluster.file(manifest))
        office, is_over, numbers = self.routers["office"], threading.Event(), itertools.count()

        def call() -> None:
            client = office.client(timeout=600)
            while not is_over.is_set():
                job = f"job {next(numbers)}"
                self.assertEqual(client.request("upper", job).data, job.upper())

        def pool() -> Object:
            return office.ask("pools")["pools"][0]

        def all_jobs_wait() -> None:
            eventually(lambda: pool()["waiting"] == sum(not caller.done() for caller in callers), "waiting jobs")
        threads = ThreadPoolExecutor(20)
        self.addCleanup(is_over.set)
        callers = [threads.submit(call) for _ in range(20)]
        all_jobs_wait()
        self.scale_workers(10)
        eventually(lambda: len(self.members()) == 10, "ten members")
        victim = self.cluster.pods(WORKERS)[0]
        hold = ["exec", victim["metadata"]["name"], "--", "sh", "-c", "kill -STOP $(pidof sleep) && echo held"]
        eventually(lambda: self.kubectl(*hold, check=False), "a job that the pod can't finish")
        self.cluster.signal(victim, "SIGKILL")
        self.kubectl("delete", "pod", victim["metadata"]["name"], "--force")
        self.has_pods(WORKERS, 10, ready=True, restartCount=0)
        self.scale_workers(0)
        all_jobs_wait()
        is_over.set()
        self.scale_workers(2)  # for the jobs that were sent last
        for caller in callers:
            caller.result(240)
        self.scale_workers(0)
        print("jobs:", next(numbers), pool())
        self.assertGreater(pool()["reruns"], 0)
        eventually(lambda: not self.members(), "a mesh without pods")

    def test_large_answers_outlast_a_rollout_and_a_broken_image_replaces_no_worker(self) -> None:
        self.succeeds(self.apply(MESH.replace(", reruns: 2", "")))
        self.store_token("worker-token", "worker")
        manifest = images.with_test_images(CHART.with_name("workers.yml").read_text())
        manifest = re.sub(r"args: .*", "args: [sh, /start.sh]", manifest).replace(images.WORKER, images.RENDERER)
        self.kubectl("apply", "-f", self.cluster.file(manifest))
        self.scale_workers(2)
        is_over, sizes = threading.Event(), []

        def call() -> None:
            client = self.routers["office"].client(timeout=600)
            while not is_over.is_set():
                sizes.append(len(client.request("upper", "").data))

        def ready_pods() -> set[str]:
            return {pod["metadata"]["name"] for pod in self.cluster.pods(WORKERS) if container_of(pod).get("ready")}
        self.addCleanup(is_over.set)
        callers = [ThreadPoolExecutor(1).submit(call) for _ in range(4)]
        first = ready_pods()
        self.kubectl("rollout", "restart", "deployment/workers")
        eventually(lambda: len(now := ready_pods()) == 2 and not now & first, "two new workers")
        self.has_pods(WORKERS, 2, ready=True)
        working = ready_pods()
        self.kubectl("patch", "deployment/workers", "-p", '{"spec": {"progressDeadlineSeconds": 30}}')
        self.kubectl("set", "image", "deployment/workers", f"worker={images.BROKEN}")
        with self.assertRaisesRegex(RuntimeError, "exceeded its progress deadline"):
            self.kubectl("rollout", "status", "deployment/workers", "--timeout=280s")
        self.assertEqual((ready_pods(), len(self.members())), (working, 3))
        is_over.set()
        for caller in callers:
            caller.result(240)
        print("answers of 15 MB:", len(sizes))
        self.assertEqual(set(sizes), {15_000_000})
