// The load of each service: the metrics of all routers, added up.

/** @import { Mesh } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */

/** Rates are per second. */
export class Load {
  /** Requests and new connections. */
  calls = 0;
  errors = 0;
  bytes = 0;
  openConnections = 0;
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
    // An HTTP connection carries requests, which count instead.
    this.calls += Math.max(
      rate((row) => row.requests),
      rate((row) => row.connections),
    );
    this.errors += rate(({ errors }) => errors.failed + errors.timeout + errors.refused);
    this.bytes += rate((row) => row.bytesIn + row.bytesOut);
    this.openConnections += latest.openConnections;
    const { boundsMicroseconds, counts } = latest.responseTime;
    this.#times = {
      boundsMicroseconds,
      counts: counts.map((_, i) => (this.#times.counts[i] ?? 0) + rate((row) => row.responseTime.counts[i])),
    };
    return this;
  }

  get errorShare() {
    return this.errors === 0 ? 0 : this.errors / Math.max(this.calls, this.errors);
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
