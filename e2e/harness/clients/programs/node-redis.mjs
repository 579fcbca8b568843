import readline from "node:readline";

const password = process.env.REDIS_PASSWORD;
SNIPPET
for await (const line of readline.createInterface({ input: process.stdin })) {
  const [key, value] = line.split(" ");
  try {
    await onMaster((client) => client.rPush(key, value));
    console.log("ok");
  } catch (error) {
    console.log("error", JSON.stringify(String(error)));
  }
}
process.exit();
