"""A worker with Paho's default settings. Its argument is a workerSpec, and it prints a record for each event."""
import json
import os
import random
import signal
import sys
import time

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

spec = json.loads(sys.argv[1])


def report(event, job=None):
    record = {"Event": event, "Millis": time.time() * 1000}
    if job:
        user_properties = dict(getattr(getattr(job, "properties", None), "UserProperty", []))
        record.update(Job=job.payload.decode(), PacketID=job.mid, IsDup=bool(job.dup), Attempt=user_properties.get("job-attempt"))
    os.write(1, json.dumps(record).encode() + b"\n")  # a signal cannot split one write


def work(client, _data, job):
    if os.path.exists(spec["OutageFile"]) or random.random() < spec["FailureShare"]:
        report("refused", job)
        client.publish(f"$job/retry/{job.mid}")
        return
    report("begun", job)
    if spec["JobMillis"]:
        time.sleep(spec["JobMillis"] / 1000)
    report("done", job)


client_options, connect_options = {}, {}
if spec["IsDurable"] and spec["Version"] == mqtt.MQTTv5:
    properties = Properties(PacketTypes.CONNECT)
    properties.SessionExpiryInterval = 3600
    connect_options = {"clean_start": False, "properties": properties}
elif spec["IsDurable"]:
    client_options = {"clean_session": False}
client = mqtt.Client(client_id=spec["ClientID"], protocol=spec["Version"], **client_options)
client.on_connect = lambda *_: client.subscribe(spec["Filter"], spec["QoS"])
client.on_subscribe = lambda *_: report("ready")
client.on_message = work
client.on_disconnect = lambda *_: report("dropped")
client.tls_set(os.environ["MQTT_CA_FILE"])
client.username_pw_set(os.environ["MQTT_USER"], os.environ["MQTT_PASSWORD"])
host, port = spec["Address"].split(":")
client.connect(host, int(port), **connect_options)

if spec["Loop"] == "loop_start":  # SIGTERM lets the current job finish
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    client.loop_start()
    signal.sigwait([signal.SIGTERM])
    client.disconnect()
    client.loop_stop()
else:  # SIGTERM interrupts the current job
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        client.loop_forever()
    finally:
        client.disconnect()
