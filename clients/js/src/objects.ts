// Decides what an object is sent as. Many keep their content where Object.keys() doesn't see it.

import { packTimestamp, Timestamp } from "./extensions.js";

/** What to send in place of this object, or the object itself. Throws TypeError if its content would be lost. */
export function sendable(value: object): unknown {
  if (value instanceof Date && Number.isNaN(value.getTime())) {
    throw new TypeError("can't send an invalid Date");
  }
  if (value instanceof Timestamp) {
    return packTimestamp(value);
  }
  if ("toJSON" in value && typeof value.toJSON === "function") {
    return value.toJSON();
  }
  if (Object.getPrototypeOf(value) === Object.prototype && !isIterable(value)) {
    return value;
  }
  // Unlike `instanceof`, the tag also knows objects from an iframe or from node:vm.
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  switch (tag) {
    case "Map":
      return value instanceof Map ? value : new Map(value as Map<unknown, unknown>);
    case "Set":
      return [...(value as Set<unknown>)];
    case "ArrayBuffer":
    case "SharedArrayBuffer":
      return new Uint8Array(value as ArrayBuffer);
    case "BigInt":
    case "Boolean":
    case "Number":
    case "String":
      return value.valueOf();
  }
  if (!(value instanceof Map) && hidesContent(value, tag)) {
    const name = value.constructor?.name || tag;
    throw new TypeError(`can't send this ${name}: its content would be lost. Make an array or a plain object of it`);
  }
  return value;
}

function isIterable(value: object): boolean {
  return Symbol.iterator in value || Symbol.asyncIterator in value;
}

function hidesContent(value: object, tag: string): boolean {
  if (value instanceof Error || tag === "Error" || tag === "Promise" || Symbol.asyncIterator in value) {
    return true;
  }
  return Object.keys(value).length === 0 && (tag !== "Object" || isIterable(value) || inheritsGetter(value));
}

// As a class with private fields does. The last prototype is Object's, with the getter `__proto__`.
function inheritsGetter(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null || Object.getPrototypeOf(prototype) === null) {
    return false;
  }
  return Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get) || inheritsGetter(prototype);
}
