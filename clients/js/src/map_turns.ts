// Decides when the next large item of a map may begin to cross the line, like cli/map/transfer_turns.h. It does no I/O.
//
// Items that share a line arrive sooner one after another. But the limit may be one worker's line, and not the caller's.
// So it sometimes tries twice as many at once, and keeps that if the rate grows.

export const LARGE_ITEM = 128 << 10; // smaller ones need no turn
const GAIN_MIN = 1.2;
const TRIAL_INTERVAL_MAX = 32; // periods

export class Turns {
  arrived = 0; // bytes, in this period
  roundTrip = 1000; // the shortest so far
  #width = 1; // so many may be active in any case
  #widthBefore = 0; // during a trial
  #rate = 0;
  #periodBegan = 0;
  #hasRefused = false;
  #trialInterval = 2;
  #periodsUntilTrial = 2;

  /** `active` has the bytes that are left of each transfer that makes progress. */
  admits(active: number[], now: number): boolean {
    if (this.arrived === 0 && active.length === 0) {
      this.#periodBegan = now;
    }
    const elapsed = now - this.#periodBegan;
    const leadTime = 5 * this.roundTrip + 100;
    const rate = this.arrived / Math.max(elapsed, leadTime / 2);
    if (elapsed >= Math.max(1000, 2 * leadTime)) {
      if (this.#hasRefused) {
        this.#adapt(rate);
      }
      this.#rate = Math.max(this.#rate, rate);
      this.#periodBegan = now;
      this.arrived = 0;
      this.#hasRefused = false;
    }
    const leadBytes = Math.max(LARGE_ITEM, Math.max(rate, this.#rate) * leadTime);
    const hasRoom = active.length < this.#width || active.reduce((sum, left) => sum + left, 0) < leadBytes;
    this.#hasRefused ||= !hasRoom;
    return hasRoom;
  }

  #adapt(rate: number): void {
    this.#periodsUntilTrial -= 1;
    if (this.#widthBefore > 0 && rate < GAIN_MIN * this.#rate) {
      this.#width = Math.max(1, Math.floor(this.#widthBefore * 7 / 8)); // fewer may suffice by now
      this.#widthBefore = 0;
      this.#trialInterval = this.#periodsUntilTrial = Math.min(2 * this.#trialInterval, TRIAL_INTERVAL_MAX);
    } else if (this.#widthBefore > 0 || GAIN_MIN * rate < this.#rate || this.#periodsUntilTrial <= 0) {
      this.#widthBefore = this.#width;
      this.#width *= 2;
      this.#rate = rate;
    }
  }
}
