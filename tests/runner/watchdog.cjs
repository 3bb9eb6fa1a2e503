// For `node --require`: ends a test file when one of its tests hangs, and names that test.
// The timer runs in a thread, so it also catches an endless loop.
const { readFileSync, writeSync } = require("node:fs");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");

const seconds = Number(process.env.JETWAY_TEST_TIMEOUT ?? 60);

// Leaves out the time in which the job has waited for a processor: see cpu_wait.py.
function jobClock() {
  const file = process.env.JETWAY_CPU_WAIT_FILE;
  return performance.now() / 1000 - (file ? readFileSync(file).readDoubleLE() : 0);
}

if (isMainThread) {
  process.execArgv = []; // children of the tests run without it
  const watchdog = new Worker(__filename, { execArgv: [] });
  watchdog.unref();
  watchdog.postMessage("loading the file");
  require("node:test").beforeEach((test) => watchdog.postMessage(test.name));
} else if (require.main === module && seconds > 0) {
  let timer;
  parentPort.on("message", (name) => {
    const deadline = jobClock() + seconds;
    const expire = () => {
      if (jobClock() < deadline) {
        timer = setTimeout(expire, 1000);
        return;
      }
      writeSync(2, `TIMEOUT after ${seconds} s: ${name}\n`);
      process.kill(process.pid, "SIGKILL");
    };
    clearTimeout(timer);
    timer = setTimeout(expire, seconds * 1000);
  });
}
