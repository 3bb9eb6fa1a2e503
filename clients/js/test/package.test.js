// The package as others get it: packed, installed, and used from TypeScript.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { JETWAY, Program, Router } from "./mesh.js";

const run = promisify(execFile);
const ours = fileURLToPath(new URL("..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));

before(async () => {
  writeFileSync(join(folder, "package.json"), '{"type": "module"}');
  const { stdout } = await run("npm", ["pack", "--ignore-scripts", "--pack-destination", folder], { cwd: ours });
  await run("npm", ["install", "--offline", "--no-audit", "--no-fund", stdout.trim()], { cwd: folder });
});
after(() => rmSync(folder, { recursive: true }));

const PROGRAM = `
import { Client, createClient, type Envelope, type Id, JetwayError, type Options } from "jetway-client";

const options: Options = { timeout: 1000, onError: (error) => void error.code.toUpperCase(), onConnect(address) { address.trim(); } };

export async function main(): Promise<number> {
  await using client = new Client("ws://127.0.0.1:9100/", options);
  await client.serve("adder", ({ data }) => data.reduce((a: number, b: number) => a + b, 0), { concurrency: 4 });
  await client.serve("later", async (envelope: Envelope<string>) => envelope.data.length);
  const id: Id = 7n;
  await client.send("adder", [1], { replyTo: "later", id });
  const all = await client.requestAll<number>("adder@*", [1], { signal: AbortSignal.timeout(10) });
  const { data, source } = await client.request<number>("adder", [1, 2], { headers: { a: "b" } });
  // @ts-expect-error: a time is a number
  await client.request("adder", 1, { timeout: "1s" });
  // @ts-expect-error: this is no number
  const text: string = data;
  try {
    await client.run();
  } catch (error) {
    if (error instanceof JetwayError && error.code === "closed") return all.length;
  }
  await client.close({ timeout: 10 });
  await createClient("ws://127.0.0.1:9100/", options).publish("sum", data);
  return data + source.length + text.length;
}
`;

// What a project for Node has, and one for browsers. Neither has the types of the other.
for (const [name, settings] of Object.entries({
  Node: { module: "nodenext", lib: ["es2022"], types: ["node"], typeRoots: [join(ours, "node_modules/@types")] },
  browsers: { module: "esnext", moduleResolution: "bundler", lib: ["es2022", "dom"], types: [] },
})) {
  test(`its types hold with --strict in a project for ${name}`, async () => {
    writeFileSync(join(folder, "program.ts"), PROGRAM);
    writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({
      compilerOptions: { strict: true, exactOptionalPropertyTypes: true, noEmit: true, target: "es2022", skipLibCheck: false, ...settings },
      files: ["program.ts"],
    }));
    const { stdout } = await run(join(ours, "node_modules/.bin/tsc"), ["--project", folder]).catch((error) => error);
    assert.equal(stdout, "");
  });
}

test("a loader without ES modules can require it", async () => {
  const flags = process.allowedNodeEnvironmentFlags.has("--no-experimental-require-module") ? ["--no-experimental-require-module"] : [];
  const program = 'console.log(require("jetway-client").createClient.name, require("jetway-client/testing").startRouter.name)';
  const { stdout } = await run(process.execPath, [...flags, "--input-type=commonjs", "-e", program], { cwd: folder });
  assert.equal(stdout, "createClient startRouter\n");
});

test("the guide's test of a service passes", async () => {
  const [, program] = readFileSync(join(ours, "README.md"), "utf8").match(/## Test a service.*?```js\n(.*?)```/s);
  writeFileSync(join(folder, "adder.test.js"), program);
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const { stdout } = await run(process.execPath, ["adder.test.js"], { cwd: folder, env: { ...env, JETWAY } });
  assert.match(stdout, /pass 1/);
});

test("it needs no other package", () => {
  const { dependencies } = JSON.parse(readFileSync(join(folder, "node_modules/jetway-client/package.json")));
  assert.equal(dependencies, undefined);
});

test("the example is a service", async (test) => {
  const router = await Router.start(test);
  writeFileSync(join(folder, "service.js"), readFileSync(join(ours, "examples/service.js")));
  const example = new Program(test, [join(folder, "service.js")], { JETWAY_SOCKET: router.socket });
  await example.said("adder is ready");
  const asker = router.client();
  assert.equal((await asker.request("adder", [1, 2, 39])).data, 42);
  await assert.rejects(asker.request("adder", "hi"), { code: "bad-request" });
  example.process.kill("SIGINT");
  assert.deepEqual(await example.ended, [0, null]);
});
