// A program works after esbuild has bundled it with the client, from the package and from its sources.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { Router } from "./mesh.js";

const run = promisify(execFile);
const ours = fileURLToPath(new URL("..", import.meta.url));
const { version } = JSON.parse(readFileSync(join(ours, "package.json")));

const PROGRAM = `
async function main() {
  const client = jetway.createClient(process.argv[2], { timeout: 30000 });
  await client.serve("same", ({ data, signal }) => new jetway.Reply(data, { aborted: String(signal.aborted) }));
  await client.serve("count", function* () { yield* [1, 2]; });
  await client.send("same", 1);
  const { data, headers } = await client.request("same", [new Set([1]), jetway.Timestamp.from(5, 7)]);
  const parts = [];
  for await (const part of client.stream("count")) parts.push(part);
  const error = await client.request("nobody").catch((error) => error);
  await client.close();
  return [jetway.version, data[0], data[1].nanoseconds, headers, parts, jetway.isJetwayError(error), error.name];
}
main().then((seen) => process.stdout.write(JSON.stringify(seen), () => process.exit()));
`;

// This WebSocket carries the same frames on the router's socket.
const WEB_SOCKET = `
globalThis.crypto ??= require("node:crypto").webcrypto;
globalThis.WebSocket = class {
  constructor() {
    this.socket = require("node:net").connect(process.env.JETWAY_SOCKET, () => this.onopen());
    this.socket.on("data", (data) => this.onmessage({ data })).on("close", () => this.onclose({ code: 1000 }));
  }
  static OPEN = 1;
  readyState = 1;
  bufferedAmount = 0;
  send(bytes) { this.socket.write(bytes); }
  close() { this.socket.end(); }
};
`;

// Together, the rows of a platform have each format, each origin, and each further option.
const BUNDLES = [
  ["node", "esm", "sources"],
  ["node", "esm", "package", "--minify"],
  ["node", "cjs", "package"],
  ["node", "cjs", "sources", "--minify", "--keep-names"],
  ["node", "iife", "package", "--target=es2020"],
  ["browser", "esm", "package"],
  ["browser", "cjs", "sources", "--target=es2020"],
  ["browser", "iife", "sources"],
  ["browser", "iife", "package", "--minify"],
];

for (const [platform, format, origin, ...options] of BUNDLES) {
  test(`${[platform, format, ...options].join(" ")}, from the ${origin}`, async (test) => {
    const { folder, socket } = await Router.start(test);
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(ours, join(folder, "node_modules/jetway-client"));
    const source = join(ours, platform === "node" ? "src/index.ts" : "src/browser.ts");
    const client = JSON.stringify(origin === "package" ? "jetway-client" : source);
    writeFileSync(join(folder, "program.js"), `import * as jetway from ${client};\n${PROGRAM}`);
    writeFileSync(join(folder, "web_socket.cjs"), WEB_SOCKET);

    const bundle = format === "esm" ? "bundle.mjs" : "bundle.cjs";
    const flags = ["--bundle", `--platform=${platform}`, `--format=${format}`, `--outfile=${bundle}`, ...options];
    await run("esbuild", ["program.js", ...flags], { cwd: folder });
    const command = platform === "node" ? [bundle, socket] : ["--require", "./web_socket.cjs", bundle, "ws://router/"];
    const env = { ...process.env, JETWAY_SOCKET: socket };
    const { stdout } = await run(process.execPath, command, { cwd: folder, env, timeout: 50_000 });
    assert.deepEqual(JSON.parse(stdout), [version, [1], 7, { aborted: "false" }, [1, 2], true, "JetwayError"]);
  });
}
