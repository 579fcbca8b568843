import Redis from "ioredis";

const hosts = process.env.REDIS_HOSTS.split(",");
const client = new Redis({
  host: hosts[0],
  port: Number(process.env.REDIS_PORT),
  password,
  maxRetriesPerRequest: 0,
  autoResendUnfulfilledCommands: false,
});
// After a broken connection it goes to the next proxy.
client.on("close", () => {
  hosts.push(hosts.shift());
  client.options.host = hosts[0];
});
