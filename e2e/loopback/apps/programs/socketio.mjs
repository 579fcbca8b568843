// Usage: node socketio.mjs producer|worker
// Both are socket.io servers. The producer broadcasts; a client of the worker receives the broadcasts.
import console from "node:console";
import { once } from "node:events";
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { connection, isWorker, perform, produce, queueName } from "./harness.mjs";

const publisher = new Redis(connection).on("error", console.error);
const subscriber = publisher.duplicate().on("error", console.error);
const http = createServer();
const server = new Server(http, { adapter: createAdapter(publisher, subscriber, { key: queueName }) });

if (isWorker) {
  await once(http.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (http.address());
  io(`http://127.0.0.1:${port}`, { transports: ["websocket"] }).on("job", perform);
} else {
  await produce((n) => server.emit("job", `${n}.0`));
}
