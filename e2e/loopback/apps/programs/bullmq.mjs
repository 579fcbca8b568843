// Usage: node bullmq.mjs 5|6 queue|flow producer|worker
import console from "node:console";
import process from "node:process";
import { connection, isWorker, perform, prefix, produce, queueName } from "./harness.mjs";

const [version, kind] = process.argv.slice(2);

/** @type {typeof import("bullmq6")} The part of the API that is used here is the same in both versions. */
const { FlowProducer, Queue, Worker } = await import(`bullmq${version}`);
const options = { connection, prefix };

if (isWorker) {
  new Worker(queueName, (job) => perform(job.name), options).on("error", console.error);
} else if (kind === "flow") {
  const flows = new FlowProducer(options).on("error", console.error);
  await produce((n) => flows.add({ name: `${n}.0`, queueName, children: [{ name: `${n}.1`, queueName }] }));
} else {
  const queue = new Queue(queueName, options).on("error", console.error);
  await produce((n) => queue.add(`${n}.0`, {}));
}
