// Usage: node bull.mjs producer|worker
import console from "node:console";
import Queue from "bull";
import { connection, isWorker, perform, prefix, produce, queueName } from "./harness.mjs";

/** @type {import("bull").Queue<{name: string}>} */
const queue = new Queue(queueName, { redis: connection, prefix }).on("error", console.error);

if (isWorker) {
  await queue.process((job) => perform(job.data.name));
} else {
  await produce((n) => queue.addBulk([{ data: { name: `${n}.0` } }, { data: { name: `${n}.1` } }]));
}
