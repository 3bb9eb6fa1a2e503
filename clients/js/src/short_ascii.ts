// Decodes short strings through a cache. Keys repeat, and a string that was a key before is a faster key than a new one.

const SLOTS = 1024; // a power of two
const cache: string[] = new Array(SLOTS).fill("");

/** The string in `size` bytes from `begin`, or undefined if it isn't ASCII. */
export function shortAscii(bytes: Uint8Array, begin: number, size: number): string | undefined {
  let slot = 0;
  for (let i = 0; i < size; i++) {
    const byte = bytes[begin + i] as number;
    if (byte >= 0x80) {
      return undefined;
    }
    slot = (slot * 31 + byte) & (SLOTS - 1);
  }
  const cached = cache[slot];
  if (cached?.length === size && matches(cached, bytes, begin)) {
    return cached;
  }
  let ascii = "";
  for (let i = 0; i < size; i++) {
    ascii += String.fromCharCode(bytes[begin + i] as number);
  }
  cache[slot] = ascii;
  return ascii;
}

function matches(ascii: string, bytes: Uint8Array, begin: number): boolean {
  for (let i = 0; i < ascii.length; i++) {
    if (ascii.charCodeAt(i) !== (bytes[begin + i] as number)) {
      return false;
    }
  }
  return true;
}
