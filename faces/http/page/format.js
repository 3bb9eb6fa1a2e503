// Numbers and times as people read them.

/** @param {number} value @param {number} step @param {string[]} units */
function scaled(value, step, units) {
  let rest = value;
  let unit = 0;
  for (; rest >= 999.5 && unit < units.length - 1; unit++) rest /= step;
  return `${Number(rest.toFixed(rest < 10 ? 1 : 0))}${units[unit]}`;
}

/** @param {number} value */
export const count = (value) => scaled(value, 1000, ["", "k", "M", "G"]);
/** @param {number} value */
export const bytes = (value) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);
/** @param {number} value */
export const microseconds = (value) => scaled(value, 1000, [" µs", " ms", " s"]);
/** @param {number} share */
export const percent = (share) => `${scaled(100 * share, 1, [""])} %`;
/** @param {number} number @param {string} thing */
export const plural = (number, thing) => `${number} ${thing}${number === 1 ? "" : "s"}`;

/** @param {number} milliseconds */
export function age(milliseconds) {
  const seconds = Math.max(0, Math.floor(milliseconds / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

/** Both ends of a name, or else the part that tells it from the others. @param {string} name @param {Iterable<string>} all */
export function short(name, all) {
  const ends = (/** @type {string} */ text) => (text.length > 28 ? `${text.slice(0, 15)}…${text.slice(-12)}` : text);
  const alike = ends(name) === name ? [] : [...all].filter((other) => other !== name && ends(other) === ends(name));
  if (alike.length === 0) return ends(name);
  const firsts = alike.map((other) => [...name, ""].findIndex((letter, i) => letter !== other[i]));
  const [from, to] = [Math.max(0, Math.min(...firsts) - 6), Math.max(...firsts) + 8];
  return `${from > 0 ? "…" : ""}${name.slice(from, to)}${to < name.length ? "…" : ""}`;
}

/** A number that people compare with their own count. @param {number} value */
export const exact = (value) => (value < 1_000_000 ? value.toLocaleString("en") : count(value));

/** Sorts `m-2` before `m-10`. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;
