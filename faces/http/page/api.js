// Control requests over the admin API. The page only uses GET, so it can't change a router.

// A request is repeated no faster than this allows, so that long answers don't keep the router busy.
const BYTES_PER_MS = 100;
const UNUSED_MS = 5000;

/** A router's error, with its code. */
export class Refusal extends Error {
  /** @param {string} code @param {string} message */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/**
 * @template {keyof Answers} Name
 * @param {Name} name @param {Record<string, string>} args @param {number} timeoutMs
 * @returns {Promise<Answers[Name] & {pauseMs: number}>}
 */
export async function ask(name, args = {}, timeoutMs = 6000) {
  let response;
  let text;
  try {
    response = await fetch(`api/v1/${name}?${new URLSearchParams(args)}`, { signal: AbortSignal.timeout(timeoutMs) });
    text = await response.text();
  } catch {
    throw new Error("the router doesn't answer");
  }
  if (!response.headers.get("Content-Type")?.startsWith("application/json")) {
    throw new Error(`HTTP status ${response.status}`);
  }
  const answer = JSON.parse(text);
  if (!response.ok) throw new Refusal(answer.error?.code ?? "", answer.error?.message ?? `HTTP status ${response.status}`);
  return { ...answer, pauseMs: text.length / BYTES_PER_MS };
}

/**
 * @template Value
 * @typedef {{value?: Value, at: number, error?: string, due: number, usedAt: number, seen: string}} Live
 */

/** What a view shows is loaded again and again, for as long as the view asks for it. */
export class LiveAnswers {
  /** @type {Map<string, Live<unknown>>} */
  #all = new Map();
  #onChange;

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
  }

  /**
   * @template {object} Value
   * @param {string} key @param {number} intervalMs @param {() => Promise<Value & {pauseMs?: number}>} load
   * @param {string} seen while this differs from what it was at the last load, the interval is a fifth
   * @returns {Live<Value>}
   */
  get(key, intervalMs, load, seen = "") {
    const now = Date.now();
    const live = /** @type {Live<Value>} */ (this.#all.get(key) ?? { at: 0, due: 0, usedAt: now, seen });
    live.usedAt = now;
    this.#all.set(key, live);
    for (const [other, { usedAt }] of this.#all) {
      if (now - usedAt > UNUSED_MS) this.#all.delete(other);
    }
    const isEarly =
      seen !== live.seen && live.due !== Infinity && live.error === undefined && now >= live.at + intervalMs / 5;
    if (now >= live.due || isEarly) {
      Object.assign(live, { due: Infinity, seen });
      load()
        .then((value) => {
          const at = Date.now();
          Object.assign(live, { value, at, error: undefined, due: at + Math.max(intervalMs, value.pauseMs ?? 0) });
        })
        .catch((error) => Object.assign(live, { error: error.message, due: Date.now() + 2000 }))
        .finally(this.#onChange);
    }
    return live;
  }
}
