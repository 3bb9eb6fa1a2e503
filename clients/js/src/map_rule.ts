// Decides whether an item of a map runs again, and where (docs/map.md, "When an input runs again"). It does no I/O.
// The command and the Python library have the same class. All three must pass clients/conformance/map_rule.json.

export const FAILURES_IN_ROW_MAX = 5; // then a worker is failing
const LOSSES_UNTIL_APART = 2;
const RETRY_PAUSE = 2000;
const LOSS_PAUSE = 500; // the other calls of a dead worker break within this time
const WORKER_MEMORY = 60_000; // a worker without a call may only be busy with another caller's jobs
export const WORKERS_MAX = 4096;

/** An `unfit` worker lacks something of its own, such as disk space. `rejected` is an error code of the handler's own. */
export type Ending = "done" | "returned" | "lost" | "unfit" | "failed" | "rejected";
export type Verdict = "done" | "again" | "failed";

export const machineOf = (worker: string): string => worker.slice(worker.indexOf("@") + 1);

/** The earlier runs of one item. */
export class History {
  attempt = 1;
  losses = 0;
  readonly failedAt: string[] = []; // machines
  readonly excusedAt: string[] = []; // workers, which were at fault themselves
  retryAt = 0;

  /** It may be the item that kills its workers. */
  get runsApart(): boolean {
    return this.losses >= LOSSES_UNTIL_APART;
  }

  isUntried(worker: string): boolean {
    return !this.failedAt.includes(machineOf(worker)) && !this.excusedAt.includes(worker);
  }
}

interface Worker {
  calls: number;
  failuresInRow: number;
  isLost: boolean;
  expectedUntil: number;
}

/** Workers are addresses, such as `client-7@gpu-1`. The methods with an item need a worker that has a call. */
export class MapRule {
  readonly #options: { retries: number; lossesMax: number; retriesRejected: boolean };
  readonly #failuresMax: number;
  #workers = new Map<string, Worker>();
  // Until then, a machine takes no item that must run apart. It is Infinity while one runs there.
  #takenUntil = new Map<string, number>();
  #firstJoinedAt = Infinity;

  constructor({ retries = 0, lossesMax = 5, retriesRejected = false, avoidsFailing = true } = {}) {
    this.#failuresMax = avoidsFailing ? FAILURES_IN_ROW_MAX : Infinity;
    this.#options = { retries, lossesMax, retriesRejected };
  }

  onJoined(worker: string, isFailing: boolean, now: number): void {
    if (this.#workers.size >= WORKERS_MAX) {
      this.#workers = new Map([...this.#workers].filter(([, { calls }]) => calls > 0));
      this.#takenUntil = new Map([...this.#takenUntil].filter(([, until]) => until > now));
    }
    this.#firstJoinedAt = Math.min(this.#firstJoinedAt, now);
    const known = this.#known(worker);
    known.calls += 1;
    known.isLost = false;
    known.failuresInRow = isFailing ? FAILURES_IN_ROW_MAX : known.failuresInRow;
  }

  onLeft(worker: string, now: number): void {
    const known = this.#known(worker);
    known.calls -= 1;
    known.expectedUntil = now + WORKER_MEMORY;
  }

  mayRun(item: History, worker: string, now: number): boolean {
    if (item.runsApart && now < (this.#takenUntil.get(machineOf(worker)) ?? 0)) {
      return false;
    }
    if (item.isUntried(worker)) { // at the start, the sound workers get time to show up
      return this.#known(worker).failuresInRow < this.#failuresMax || now >= this.#firstJoinedAt + RETRY_PAUSE;
    }
    const hasBetter = () => [...this.#workers].some(([address, { calls, failuresInRow }]) =>
      calls > 0 && failuresInRow < this.#failuresMax && item.isUntried(address));
    return now >= item.retryAt && !hasBetter() && (item.excusedAt.length === 0 || !this.#hasSoundWorker(item, now));
  }

  /** onEnded() must follow. */
  onPlaced(item: History, worker: string): void {
    if (item.runsApart) {
      this.#takenUntil.set(machineOf(worker), Infinity);
    }
  }

  onEnded(item: History, worker: string, ending: Ending, now: number): Verdict {
    if (item.runsApart) {
      this.#takenUntil.delete(machineOf(worker));
    }
    if (ending === "done") {
      this.#known(worker).failuresInRow = 0;
      return "done";
    }
    if (ending !== "lost") {
      return ending === "returned" ? "again" : this.#onFailed(item, worker, ending, now);
    }
    this.#known(worker).isLost = true;
    this.#takenUntil.set(machineOf(worker), Math.max(this.#takenUntil.get(machineOf(worker)) ?? 0, now + LOSS_PAUSE));
    item.attempt += 1;
    return ++item.losses < this.#options.lossesMax ? "again" : "failed";
  }

  #known(worker: string): Worker {
    const known = this.#workers.get(worker) ?? { calls: 0, failuresInRow: 0, isLost: false, expectedUntil: 0 };
    this.#workers.set(worker, known);
    return known;
  }

  #onFailed(item: History, worker: string, ending: Ending, now: number): Verdict {
    const known = this.#known(worker);
    const isWorkersFault = ending === "unfit"
      || (ending === "failed" && known.failuresInRow >= this.#failuresMax && this.#hasSoundWorker(item, now));
    known.failuresInRow = ending === "rejected" ? 0 : known.failuresInRow + 1;
    item.attempt += ending === "unfit" ? 0 : 1;
    item.retryAt = now + RETRY_PAUSE;
    if (isWorkersFault && !item.excusedAt.includes(worker)) {
      item.excusedAt.push(worker);
      return "again";
    }
    item.failedAt.push(machineOf(worker));
    return item.failedAt.length <= this.#options.retries && (ending !== "rejected" || this.#options.retriesRejected) ? "again" : "failed";
  }

  #hasSoundWorker(item: History, now: number): boolean {
    return [...this.#workers].some(([address, known]) => known.failuresInRow < this.#failuresMax && !known.isLost
      && (known.calls > 0 || now < known.expectedUntil) && item.isUntried(address));
  }
}
