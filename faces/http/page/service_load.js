// The account of each service: the rows of all routers, added up.

/** @import { Mesh } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */

const DAY_MS = 86_400_000;

/** @param {Outcomes} outcomes */
const errorsOf = ({ errors }) => errors.failed + errors.timeout + errors.refused + (errors.lost ?? 0);

class Sums {
  handled = 0;
  errors = 0;
  /** The errors that no handler has caused. */
  missed = 0;
  connections = 0;
  timed = 0;
  queueMicroseconds = 0;
  handlerMicroseconds = 0;

  /** @param {Outcomes} outcomes */
  add(outcomes) {
    this.errors += errorsOf(outcomes);
    this.missed += outcomes.errors.refused + (outcomes.errors.lost ?? 0);
    for (const key of /** @type {const} */ ([
      "handled",
      "connections",
      "timed",
      "queueMicroseconds",
      "handlerMicroseconds",
    ])) {
      this[key] += outcomes[key] ?? 0;
    }
  }

  /** A connection that carries no HTTP has no other outcome than being made. */
  get ended() {
    return Math.max(this.handled + this.errors, this.connections);
  }
}

/** Rates are per second. */
export class Load {
  /** Calls that end, and new connections. */
  calls = 0;
  errors = 0;
  bytes = 0;
  openConnections = 0;
  waiting = 0;
  running = 0;
  oldestWaitingMs = 0;
  lastError = "";
  lastErrorMs = Infinity;
  total = new Sums();
  /** Those of about the last minute. */
  recent = new Sums();
  /** @type {Histogram} */
  #times = { boundsMicroseconds: [], counts: [] };

  /** @param {Machine} machine @param {string} service */
  add(machine, service) {
    const metricsIn = (/** @type {Statistics | undefined} */ all) =>
      all?.serviceMetrics?.find((row) => row.name === service);
    const latest = metricsIn(machine.statistics);
    if (latest === undefined) return this;
    const rate = (/** @type {(row: ServiceMetrics) => number} */ counter) =>
      machine.rate((statistics) => {
        const row = metricsIn(statistics);
        return row === undefined ? 0 : counter(row);
      });
    this.calls += rate((row) =>
      Math.max(row.handled === undefined ? row.requests : row.handled + errorsOf(row), row.connections),
    );
    this.errors += rate(errorsOf);
    this.bytes += rate((row) => row.bytesIn + row.bytesOut);
    this.openConnections += latest.openConnections;
    this.waiting += latest.waiting ?? 0;
    this.running += latest.running ?? 0;
    this.oldestWaitingMs = Math.max(this.oldestWaitingMs, latest.oldestWaitingMs ?? 0);
    this.total.add({ ...latest, handled: latest.handled ?? Math.max(0, latest.requests - errorsOf(latest)) });
    if (latest.recent !== undefined) this.recent.add(latest.recent);
    if ((latest.lastErrorMs ?? Infinity) < this.lastErrorMs) {
      [this.lastErrorMs, this.lastError] = [latest.lastErrorMs ?? 0, latest.lastError ?? ""];
    }
    const { boundsMicroseconds, counts } = latest.responseTime;
    this.#times = {
      boundsMicroseconds,
      counts: counts.map((_, i) => (this.#times.counts[i] ?? 0) + rate((row) => row.responseTime.counts[i])),
    };
    return this;
  }

  /** Undefined unless a call has ended lately. */
  get errorShare() {
    if (this.recent.ended > 0) return this.recent.errors / this.recent.ended;
    return this.calls > 0 ? this.errors / Math.max(this.calls, this.errors) : undefined;
  }

  /** The mean time in microseconds. Undefined unless a call was timed lately. @param {"queue" | "handler"} part */
  meanTime(part) {
    return this.recent.timed > 0 ? this.recent[`${part}Microseconds`] / this.recent.timed : undefined;
  }

  /** True if calls wait, or one has failed within a day. Such a service stays in view without an instance. */
  get hasTrouble() {
    return this.waiting > 0 || this.lastErrorMs < DAY_MS;
  }

  /** The bound that 95 % of the responses keep, in microseconds. Undefined without responses. */
  get responseTime() {
    const { boundsMicroseconds, counts } = this.#times;
    let left = 0.95 * counts.reduce((sum, count) => sum + count, 0);
    for (let i = 0; left > 0 && i < counts.length; i++) {
      left -= counts[i];
      if (left <= 0) return boundsMicroseconds[i] ?? Infinity;
    }
    return undefined;
  }
}

/** @param {Mesh} mesh */
export function loadsOf(mesh) {
  /** @type {Map<string, Load>} */
  const loads = new Map();
  for (const machine of mesh.answering) {
    for (const { name } of machine.statistics?.serviceMetrics ?? []) {
      loads.set(name, (loads.get(name) ?? new Load()).add(machine, name));
    }
  }
  return loads;
}

/** Each caller's router has breakers of its own. @param {Mesh} mesh */
export function openBreakers(mesh) {
  return mesh.answering.flatMap(({ name, statistics }) =>
    (statistics?.openBreakers ?? []).map((breaker) => ({ ...breaker, caller: name })),
  );
}
