// What the documentation tells users to write passes `tsc --strict`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { createClient } from "../dist/index.js";

const run = promisify(execFile);
const ours = fileURLToPath(new URL("..", import.meta.url));

const PROGRAMS = {
  "example.mts": "examples/service.js",
  "documented.mts": "../../tests/system/clients/typed/documented.mts",
  "created.mts": "../../tests/system/clients/typed/created.mts",
};

function membersOf(object) {
  const own = Object.getOwnPropertyNames(object).filter((name) => name !== "constructor");
  return object === Object.prototype ? [] : [...own, ...membersOf(Object.getPrototypeOf(object))];
}

test("the documented programs compile, and Client declares every member", async (test) => {
  const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));
  test.after(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(ours, join(folder, "node_modules/jetway-client"));
  for (const [name, source] of Object.entries(PROGRAMS)) {
    copyFileSync(join(ours, source), join(folder, name));
  }
  const examples = [...readFileSync(join(ours, "README.md"), "utf8").matchAll(/^```(?:js|javascript|ts)\n(.*?)^```$/gms)];
  assert.notEqual(examples.length, 0);
  for (const [number, [, code]] of examples.entries()) {
    writeFileSync(join(folder, `readme_${number}.mts`), code);
  }
  writeFileSync(join(folder, "members.mts"), `import type { Client } from "jetway-client";
    export const members: (keyof Client)[] = ${JSON.stringify(membersOf(createClient()))};`);
  const types = { types: ["node"], typeRoots: [join(ours, "node_modules/@types")] };
  const compilerOptions = { strict: true, noEmit: true, target: "es2022", module: "nodenext", ...types };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const { stdout } = await run(join(ours, "node_modules/.bin/tsc"), ["--project", folder]).catch((error) => error);
  assert.equal(stdout, "");
});

test("options in the place of the address are refused with the cause", () => {
  assert.throws(() => createClient({ timeout: 1000 }), { name: "TypeError", message: /options are the second argument/ });
});
