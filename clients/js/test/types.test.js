// What the documentation tells users to write passes `tsc --strict`, and so do programs of earlier releases.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const run = promisify(execFile);
const ours = fileURLToPath(new URL("..", import.meta.url));

const PROGRAMS = {
  "example.mts": "examples/service.js",
  "documented.mts": "../../tests/clients/typed/documented.mts",
  "subclasses.mts": "../../tests/clients/typed/subclasses.mts",
  "earlier.mts": "../../tests/compat/178577a/client_types.mts",
};
// The entry `jetway-client/0.5` changes the types of a whole program, so these two are compiled apart.
const WITH_ADDITIONS = { ...PROGRAMS, "topics.mts": "../../tests/clients/typed/topics.mts" };
const WITHOUT_ADDITIONS = { ...PROGRAMS, "own_members.mts": "../../tests/compat/cf4f0be4/client_types.mts" };

async function compile(test, programs, examples, options) {
  const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));
  test.after(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(ours, join(folder, "node_modules/jetway-client"));
  for (const [name, source] of Object.entries(programs)) {
    copyFileSync(join(ours, source), join(folder, name));
  }
  for (const [number, [, code]] of examples.entries()) {
    writeFileSync(join(folder, `readme_${number}.mts`), code);
  }
  const types = { types: ["node"], typeRoots: [join(ours, "node_modules/@types")] };
  const compilerOptions = { strict: true, noEmit: true, target: "es2022", module: "nodenext", ...types, ...options };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const { stdout } = await run(join(ours, "node_modules/.bin/tsc"), ["--project", folder]).catch((error) => error);
  assert.equal(stdout, "");
}

test("documented programs compile", async (test) => {
  const examples = [...readFileSync(join(ours, "README.md"), "utf8").matchAll(/^```(?:js|javascript)\n(.*?)^```$/gms)];
  assert.notEqual(examples.length, 0);
  await compile(test, WITH_ADDITIONS, examples, {});
});

test("earlier programs compile, also with members whose names the library has taken since", async (test) => {
  await compile(test, WITHOUT_ADDITIONS, [], { noImplicitOverride: true });
});
