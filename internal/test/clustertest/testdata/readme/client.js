// The equivalent of client.py for MQTT.js.
const fs = require("fs");
const mqtt = require("mqtt");

const [host, caFile, clientId, topic, qos] = process.argv.slice(2);
const client = mqtt.connect(`mqtts://alice:secret@${host}:8883`, { clientId, clean: false, ca: fs.readFileSync(caFile) });
client.on("error", (error) => console.error(error.message));
client.subscribe(topic, { qos: Number(qos) }, (error) => error || fs.writeSync(1, "subscribed\n"));
client.handleMessage = (job, acknowledge) => {
  setTimeout(() => {
    fs.writeSync(1, `${job.payload}\n`);
    acknowledge();
  }, 1);
};
