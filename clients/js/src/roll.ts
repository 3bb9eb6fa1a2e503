// The machines that a request to many has asked, until they answer (docs/protocol.md, "Calls to many").

import { type Arrived, readEnvelope } from "./envelope.js";
import { ENVELOPE, frame } from "./frames.js";

const HEADER = 8;

export class Roll {
  readonly #silent: string[];
  readonly #absent: readonly (readonly [machine: string, why: string])[];

  constructor(asked: string[], absent: [string, string][]) {
    this.#silent = asked;
    this.#absent = absent;
  }

  /** Returns true if no other answer is missing. */
  note({ envelope: { source }, refused }: Arrived): boolean {
    const address = source.startsWith("router@") ? refused : source;
    const index = this.#silent.indexOf(address.slice(address.indexOf("@") + 1));
    if (index >= 0) {
      this.#silent.splice(index, 1);
    }
    return this.#silent.length === 0;
  }

  /** An error takes the place of each answer that is missing. */
  errors(destination: string): Arrived[] {
    const missing = (machine: string, code: string, message: string): Arrived => {
      const source = `${destination.split("@", 1)[0]}@${machine}`;
      const body = frame(ENVELOPE, { source, destination, error: { code, message, destination: source }, data: null }).subarray(HEADER);
      return readEnvelope({ kind: ENVELOPE, flags: 0, hops: 0, body });
    };
    return [...this.#absent.map(([machine, why]) => missing(machine, "no-route", why)),
      ...this.#silent.map((machine) => missing(machine, "timeout", `no answer from ${machine} in time`))];
  }
}
