// Uses each method of the browser's client. It ends with an exception if one has changed.
import assert from "node:assert/strict";
import * as msgpack from "@msgpack/msgpack";
import WebSocket from "ws";
import { Jetway, JetwayError } from "../../../clients/browser/jetway.js";

const connect = (services) => Jetway.connect(process.argv[2], { services, msgpack, WebSocket, timeout: 30_000 });
const next = (router, event) =>
  new Promise((resolve) => {
    router[event] = resolve;
  });
const [service, caller] = [await connect(["adder"]), await connect()];

const refused = caller.request("adder", new Date(5), { headers: { user: "ada" } });
const asked = await next(service, "onenvelope");
assert.deepEqual([asked.source, asked.data, asked.headers], [caller.address, new Date(5), { user: "ada" }]);
service.reply(asked, null, { error: { code: "no-stock", message: "sold out" } });
await assert.rejects(refused, { code: "no-stock", message: "no-stock: sold out" });

service.serve((envelope) => envelope.data?.reduce((a, b) => a + b));
assert.equal((await caller.request("adder", [1, 2, 39])).data, 42);
await assert.rejects(caller.request("adder", null, { timeout: 10 }), { code: "timeout" });

service.attach("second");
assert((await service.ping()) >= 0);
caller.send("second", [1, 2], { id: "mine" });
const { inReplyTo, data } = await next(caller, "onenvelope");
assert.deepEqual([inReplyTo, data, caller.held("second")], ["mine", 3, false]);
service.detach("second");
await service.ping();
await assert.rejects(caller.request("second", [1]), JetwayError);

const closed = next(service, "onclose");
service.close();
caller.close();
assert.equal((await closed).code, "closed");
assert.throws(() => caller.send("adder"), { code: "closed" });
console.log("done");
