// A worker with the default settings of MQTT.js. Its argument is a workerSpec, and it prints a record for each event.
const fs = require("fs");
const mqtt = require("mqtt");

const spec = JSON.parse(process.argv[2]);

function report(event, job) {
  console.log(JSON.stringify({ Event: event, Millis: Date.now(), Job: job?.payload.toString(), PacketID: job?.messageId, IsDup: job?.dup }));
}

const client = mqtt.connect(`mqtts://${spec.Address}`, {
  clientId: spec.ClientID, clean: !spec.IsDurable,
  ca: fs.readFileSync(process.env.MQTT_CA_FILE), username: process.env.MQTT_USER, password: process.env.MQTT_PASSWORD,
});
client.on("close", () => report("dropped"));
client.on("error", (error) => console.error(error.message));
client.subscribe(spec.Filter, { qos: spec.QoS }, (error) => error || report("ready"));
client.handleMessage = (job, acknowledge) => {
  if (fs.existsSync(spec.OutageFile)) {
    report("refused", job);
    client.publish(`$job/retry/${job.messageId}`, "");
    acknowledge();
    return;
  }
  report("begun", job);
  setTimeout(() => {
    report("done", job);
    acknowledge();
  }, spec.JobMillis);
};
process.on("SIGTERM", () => client.end(() => process.exit()));
