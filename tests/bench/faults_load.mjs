// The JavaScript programs of tests/bench/faults, for Node and for a page: `send COUNT` or `serve SECONDS`.

export async function play({ createClient }, router, role, amount, print) {
  const onError = (error) => {
    for (const message of error.envelopes) print(`reported ${message.data[0]}`);
  };
  const client = createClient(router, { onError, timeout: 60_000 });
  globalThis.client = client;
  if (role === "serve") {
    await client.serve("sink", async (message) => {
      if (amount > 0) await new Promise((resolve) => setTimeout(resolve, 1000 * amount));
      print(`handled ${message.data[0]} ${Number(message.duplicate)}`);
    });
    return client.run();
  }
  for (let number = 0; number < amount; number++) await client.send("sink", [number, " ".repeat(2000)]);
  await client.flush({ timeout: 120_000, handled: true }).catch(() => {});
  print("done");
  await client.close();
}

if (globalThis.process) {
  const library = await import("../../clients/js/dist/index.js");
  await play(library, undefined, process.argv[2], Number(process.argv[3]), console.log);
}
