import readline from "node:readline";

const password = process.env.REDIS_PASSWORD;
SNIPPET
client.on("error", () => {});
for await (const line of readline.createInterface({ input: process.stdin })) {
  const [key, value] = line.split(" ");
  try {
    await client.rpush(key, value);
    console.log("ok");
  } catch (error) {
    console.log("error", JSON.stringify(String(error)));
  }
}
process.exit();
