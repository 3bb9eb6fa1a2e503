// The state that the calls of one map share.

import type { JetwayError } from "./error.js";
import { type Item, sizeOf } from "./items.js";
import type { MapCall } from "./map_call.js";
import type { Resumer } from "./map_resume.js";
import { History, type MapRule } from "./map_rule.js";
import { Turns } from "./map_turns.js";

export const WINDOW_BYTES = 512 << 20;

export class Task extends History {
  readonly size: number;
  sentAt = 0;
  mayHaveRun = false; // although no attempt was counted

  constructor(readonly index: number, readonly item: Item) {
    super();
    this.size = sizeOf(item);
  }
}

export interface Pace {
  itemTime: number;
  lastTime: number;
  roundTrip: number;
}

export abstract class Caller {
  readonly id = [0, 1].map(() => Math.floor(Math.random() * 2 ** 52).toString(16).padStart(13, "0")).join("");
  readonly queue: Task[] = []; // by index
  readonly paces = new Map<string, Pace>(); // by worker
  readonly calls = new Set<MapCall>();
  readonly awaitingTurn = new Set<MapCall>();
  readonly turns = new Turns();
  knownLeft: number | undefined; // the items that are still in the source
  lastSent = -1; // the highest index
  resultBytes = 0; // of those that wait for the consumer
  resultSize = 1; // of a recent one

  constructor(readonly rule: MapRule, readonly resumer: Resumer, readonly onOutcome: (task: Task, outcome: Item | JetwayError) => void) {}

  /** Lets all calls proceed soon. */
  abstract changed(): void;

  get hasWork(): boolean {
    return this.isDue(this.queue[0]);
  }

  /** While the results fill the window, only the gaps between them are closed. */
  isDue(task: Task | undefined): task is Task {
    return task !== undefined && (this.resultBytes < WINDOW_BYTES || task.index <= this.lastSent);
  }
}
