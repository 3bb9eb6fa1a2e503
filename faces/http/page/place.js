// The view that the URL names: `#/link/a/b`, `#/path?to=db`.

/** @typedef {{view: string, names: string[], query: URLSearchParams}} Place */

/** @param {string} text */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** @returns {Place} */
export function currentPlace() {
  const [path, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, ...names] = path.split("/").map(decoded);
  return { view, names, query: new URLSearchParams(query.join("?")) };
}

/** Empty values are left out. @param {string[]} parts @param {Record<string, string>} query */
export function href(parts, query = {}) {
  const text = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== "")).toString();
  return `#/${parts.map(encodeURIComponent).join("/")}${text === "" ? "" : `?${text}`}`;
}
