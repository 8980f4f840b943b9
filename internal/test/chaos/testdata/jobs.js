// jobs.py with MQTT.js.
const fs = require("fs");
const mqtt = require("mqtt");

const workMillis = 60;
const [role, name, version, ...addresses] = process.argv.slice(2);
const client = mqtt.connect({
  servers: addresses.map((a) => ({ host: a.split(":")[0], port: Number(a.split(":")[1]) })),
  protocol: "mqtts", ca: fs.readFileSync(process.env.MQTT_CA_FILE), username: process.env.MQTT_USER, password: process.env.MQTT_PASSWORD,
  clientId: name, protocolVersion: Number(version), clean: false,
  reconnectPeriod: 100, reconnectOnConnackError: true, properties: { sessionExpiryInterval: 3600 },
});
client.on("error", (error) => [4, 5, 0x86, 0x87].includes(error.code) && console.log("denied", name, error.code)); // or a node is down
let began = Date.now(), address = null; // of a connection that the node has accepted
client.on("reconnect", () => (began = Date.now()));
client.on("connect", () => (address = `${client.options.host}:${client.options.port}`));
client.on("close", () => {
  if (address) console.log("dropped", name, address, began);
  address = null;
});
process.stdin.resume();

if (role === "worker") {
  client.subscribe("$share/g/jobs", { qos: 2 }, () => console.log("ready", name));
  process.stdin.on("end", () => client.unsubscribe("$share/g/jobs", () => console.log("left", name)));
  client.handleMessage = (job, acknowledge) => {
    if (String(job.payload) === "poison") {
      address = null;
      return client.stream.destroy();
    }
    setTimeout(() => {
      console.log("done", String(job.payload));
      acknowledge();
    }, workMillis);
  };
} else {
  let number = 0, unanswered = 0;
  const timer = setInterval(() => {
    if (process.stdin.readableEnded && unanswered === 0) {
      console.log("left", name);
      clearInterval(timer);
    }
    if (process.stdin.readableEnded || !client.connected || unanswered >= 20) return;
    const job = `${name}-${number++}`;
    unanswered++;
    client.publish("jobs", job, { qos: 2 }, (error) => {
      unanswered--;
      console.log(error ? "failed" : "acked", job);
    });
  }, workMillis / 3);
}
