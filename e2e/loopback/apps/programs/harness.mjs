// What the Node applications share. The protocol is described in ../doc.go.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const env = process.env;

export const isWorker = process.argv.includes("worker");
export const queueName = String(env.QUEUE);

/** The hash tag puts all keys of a queue into one slot of a cluster. */
export const prefix = "{jobs}";

/** @param {string} name */
const pem = (name) => readFileSync(`${env.REDIS_TLS}/${name}.pem`);

/** The options for ioredis. */
export const connection = {
  host: env.REDIS_HOST,
  port: Number(env.REDIS_PORT),
  username: env.REDIS_USER || undefined,
  password: env.REDIS_PASSWORD,
  tls: env.REDIS_TLS ? { ca: pem("ca"), cert: pem("cert"), key: pem("key") } : undefined,
};

/**
 * Runs one job.
 * @param {string} name
 * @returns {Promise<void>}
 */
export async function perform(name) {
  appendFileSync("jobs", `${name}\n`);
  while (existsSync("hold")) {
    writeFileSync("held", "");
    await setTimeout(20);
  }
}

/**
 * Calls submit for each line of the input and reports the result.
 * @param {(number: string) => unknown} submit
 * @returns {Promise<void>}
 */
export async function produce(submit) {
  for await (const number of createInterface({ input: process.stdin })) {
    try {
      await submit(number);
      process.stdout.write("ok\n");
    } catch (error) {
      process.stdout.write(`${JSON.stringify(String(error))}\n`);
    }
  }
}
