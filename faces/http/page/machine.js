// What the page knows about one machine: its router's latest statistics, and rates from earlier ones.

const RATE_WINDOW_MS = 5000;

export class Machine {
  isReachable = false;
  /** @type {string[]} */
  roles = [];
  /** The pattern of its name, if it is ephemeral. */
  pattern = "";
  /** @type {Machine[]} The ephemeral machines that it stands for, if it is a group. */
  members = [];
  /** When the home router last listed it. */
  listedAt = 0;
  /** When its router last answered; 0 if it never has. */
  heardAt = 0;
  /** The questions in a row that its router has not answered. */
  failures = 0;
  /** @type {Statistics[]} */
  #samples = [];

  /** @param {string} name */
  constructor(name) {
    this.name = name;
  }

  get statistics() {
    return this.#samples.at(-1);
  }

  /** @param {Statistics} statistics @param {number} now */
  add(statistics, now) {
    if (this.statistics?.incarnation !== statistics.incarnation) this.#samples = [];
    this.#samples.push(statistics);
    while (this.#samples.length > 2 && statistics.uptimeMs - this.#samples[1].uptimeMs >= RATE_WINDOW_MS) {
      this.#samples.shift();
    }
    this.heardAt = now;
    this.failures = 0;
  }

  get hasRates() {
    return this.#samples.length > 1;
  }

  /** How much a counter grows in a second. @param {(statistics: Statistics) => number} counter */
  rate(counter) {
    const [first, last] = [this.#samples[0], this.statistics];
    if (last === undefined || last.uptimeMs <= first.uptimeMs) return 0;
    return Math.max(0, (1000 * (counter(last) - counter(first))) / (last.uptimeMs - first.uptimeMs));
  }

  /** The envelopes and the messages of topics that its router gets in a second. */
  get messageRate() {
    return this.rate(({ envelopes, topics }) => envelopes.received + (topics ? topics.published + topics.received : 0));
  }

  get relays() {
    return this.statistics?.relays ?? true;
  }

  /** The direct links that carry its traffic. */
  get directLinks() {
    return (this.statistics?.direct?.links ?? []).filter(({ state }) => state === "up");
  }

  /** @param {string} peer */
  linkTo(peer) {
    return this.statistics?.links.find((link) => link.machineId === peer);
  }

  /** @param {string} peer @param {"bytesIn" | "bytesOut" | "envelopesIn" | "envelopesOut"} counter */
  linkRate(peer, counter) {
    return this.rate(({ terminals }) => terminals.reduce((sum, row) => sum + (row.peer === peer ? row[counter] : 0), 0));
  }
}
