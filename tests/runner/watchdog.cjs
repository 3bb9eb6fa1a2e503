// For `node --require`: ends a test file when one of its tests hangs, and names that test.
// The timer runs in a thread, so it also catches an endless loop.
const { writeSync } = require("node:fs");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");

const seconds = Number(process.env.JETWAY_TEST_TIMEOUT ?? 60);

if (isMainThread) {
  process.execArgv = []; // children of the tests run without it
  const watchdog = new Worker(__filename, { execArgv: [] });
  watchdog.unref();
  watchdog.postMessage("loading the file");
  require("node:test").beforeEach((test) => watchdog.postMessage(test.name));
} else if (require.main === module && seconds > 0) {
  let timer;
  parentPort.on("message", (name) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      writeSync(2, `TIMEOUT after ${seconds} s: ${name}\n`);
      process.kill(process.pid, "SIGKILL");
    }, seconds * 1000);
  });
}
