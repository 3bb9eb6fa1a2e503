"""Runs the load generators, and returns their figures."""

import json
import re
import sys

from .lines import tcp
from .processes import free_ports, installed


def between(addresses):
    """The options of `jetway bench` for the routers of a line."""
    middle = [word for address in addresses[1:-1] for word in ("--cpu-socket", address)]
    return ["--socket", addresses[0], "--to-socket", addresses[-1], *middle]


def jetway_bench(bench, *options, seconds=None):
    """Runs `jetway bench`. A CPU time is the sum of all routers on the way."""
    seconds = seconds or bench.options.seconds
    done = bench.run(bench.jetway, "bench", *options, "--seconds", seconds, "--json", timeout=60 + 6 * seconds)
    if not done.stdout.strip():
        sys.exit(f"{' '.join(done.args)} ended with {done.returncode}: {done.stderr}")
    report, figures = json.loads(done.stdout), {}

    def cpu(load):
        if load["received"] != load["sent"]:
            print(f"of {load['sent']} sent {load['received']} arrived, {load['refused']} were refused: "
                  f"{' '.join(done.args)}", file=sys.stderr)
        return sum(use["microsecondsPerEnvelope"] for use in load["cpu"])

    if load := report.get("throughput"):
        figures |= {name: load[name] for name in ("messagesPerSecond", "megabytesPerSecond")}
        figures["cpuMicrosecondsPerEnvelope"] = cpu(load)
    if load := report.get("requests"):
        figures |= {f"{name}Microseconds": load["microseconds"][name] for name in ("p50", "p99", "p99.9")}
        figures |= {"requestsPerSecond": load["requestsPerSecond"], "requestCpuMicrosecondsPerEnvelope": cpu(load)}
    return figures


def compare_load(bench, line, *options):
    """Runs jetway-compare-load. `cpu` is the line's CPU time for a message, in nanoseconds."""
    far = ["--far", line.processes[-1].machine] if line.protocol == "jetway" else []
    command = [bench.program("compare-load"), line.protocol, tcp(line.ports[0]), tcp(line.ports[-1]), *far, *options]
    before = line.cpu_seconds()
    figures = json.loads(bench.output(*command, *line.load, timeout=120))
    return {**figures, "cpu": 1e9 * (line.cpu_seconds() - before) / figures["count"]}


def stream_server(bench):
    """Starts the other end of stream_load(), and returns its port."""
    (port,) = free_ports(1)
    bench.start(bench.program("stream-load"), "serve", tcp(port), at=[port])
    return port


def await_streams(bench, line):
    bench.wait_for_success(bench.program("stream-load"), "round-trips", tcp(line.ports[0]), "--seconds", 0.01)


def stream_load(bench, line, kind, *arguments):
    """Runs jetway-stream-load. Returns MiB a second, the median round trip in µs, or connections a second."""
    command = [bench.program("stream-load"), kind, tcp(line.ports[0]), *arguments, "--seconds", bench.options.seconds]
    figures = json.loads(bench.output(*command))
    return {"throughput": figures["rate"] / (1 << 20), "round-trips": figures["p50"]}.get(kind, figures["rate"])


def wrk(bench, port, *options, path="/", seconds=None):
    """Runs wrk with 32 connections. `rate` is in requests a second, and `p99` in milliseconds."""
    url = f"http://127.0.0.1:{port}{path}"
    seconds = seconds or bench.options.seconds
    said = bench.output(installed("wrk"), "-t1", "-c32", f"-d{seconds}", "--latency", *options, url)
    if bad := re.search(r"Non-2xx.*|Socket errors.*", said):
        sys.exit(f"{url}: {bad[0]}")
    number, unit = re.search(r"99%\s+([\d.]+)(us|ms|s)", said).groups()
    return {"rate": float(re.search(r"Requests/sec:\s+([\d.]+)", said)[1]),
            "p99": float(number) * {"us": 0.001, "ms": 1, "s": 1000}[unit]}
