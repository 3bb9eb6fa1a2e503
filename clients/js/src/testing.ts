// A private router for a program's tests.

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { onExit } from "./exit.js";

const START_TIMEOUT = 30_000; // ms

export interface TestRouter {
  /** Pass it to createClient(). */
  readonly address: string;
  stop(): void;
}

/** Starts a router that knows no other one. `program` is $JETWAY by default, or else `jetway`. */
export async function startRouter(program: string = process.env.JETWAY ?? "jetway"): Promise<TestRouter> {
  const folder = mkdtempSync(join(tmpdir(), "jetway-"));
  const [address, file] = [join(folder, "test.sock"), join(folder, "deployment.yml")];
  writeFileSync(file, "state: state\nadmin: {listen: []}\nmachines: {test: {listen: []}}\n");
  const router = spawn(program, ["run", file, "--machine", "test", "--socket", address], { stdio: ["ignore", "ignore", "pipe"] });
  let log = "";
  let hasEnded = false;
  router.stderr.on("data", (piece) => (log = `${log}${piece}`.slice(-4096)));
  router.on("error", (error) => (log += error.message)).on("close", () => (hasEnded = true));
  const forget = onExit(stop);
  function stop(): void {
    forget();
    router.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }
  const deadline = Date.now() + START_TIMEOUT;
  while (!(await accepts(address))) {
    if (hasEnded || Date.now() > deadline) {
      stop();
      throw new Error(`the router has not started: ${log}`);
    }
    await pause(5);
  }
  return { address, stop };
}

function accepts(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(address, () => resolve(Boolean(probe.destroy()))).on("error", () => resolve(false));
  });
}
