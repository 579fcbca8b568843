import { createClient } from "redis";

// It hears of a move, so it knows one proxy. It sends no command twice.
const client = createClient({ socket: { host: process.env.REDIS_HOSTS.split(",")[0], port: Number(process.env.REDIS_PORT) }, password });
client.on("error", () => {}); // the call that fails has it too
await client.connect();
const onMaster = (work) => work(client);
