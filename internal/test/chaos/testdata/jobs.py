"""A producer or worker of TestSystemWorkQueue. Usage: jobs.py ROLE ID VERSION ADDRESS...

It prints "ready ID", "acked JOB" and "done JOB". At the end of its input it stops publishing or unsubscribes, and prints "left ID".
It also prints "denied ID REASON", and "dropped ID ADDRESS TIME" when a node ends a connection.
"""
import itertools
import os
import sys
import threading
import time

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

WORK = 0.06
role, name, version = sys.argv[1], sys.argv[2], int(sys.argv[3])
options, connect_options = {"clean_session": role == "hung"}, {}
if version == 5:
    properties = Properties(PacketTypes.CONNECT)
    properties.SessionExpiryInterval = 3600
    options, connect_options = {}, {"clean_start": False, "properties": properties}
if hasattr(paho, "CallbackAPIVersion"):
    options["callback_api_version"] = paho.CallbackAPIVersion.VERSION1
client = paho.Client(client_id=name, protocol=version, **options)
client.tls_set(os.environ["MQTT_CA_FILE"])
client.username_pw_set(os.environ["MQTT_USER"], os.environ["MQTT_PASSWORD"])
ending, leaving, online = threading.Event(), threading.Event(), threading.Event()
unanswered, numbers, due = {}, itertools.count(), time.monotonic()


def on_connect(_client, _data, _flags, code, _properties=None):
    if code in (4, 5, 0x86, 0x87):
        print("denied", name, code, flush=True)
    if code == 0:
        online.set()
        if role != "producer" and not leaving.is_set():
            client.subscribe("$share/g/jobs", 2)


def on_message(_client, _data, job):
    if job.payload == b"poison":
        raise OSError("the worker fails")
    time.sleep(3600 if role == "hung" else WORK)
    print("done", job.payload.decode(), flush=True)


def step():
    global due
    if role == "worker" and ending.is_set() and not leaving.is_set():
        leaving.set()
        client.unsubscribe("$share/g/jobs")
    while role == "producer" and not ending.is_set() and len(unanswered) < 20 and due < time.monotonic():
        job, due = f"{name}-{next(numbers)}", max(due + WORK / 3, time.monotonic() - WORK)
        unanswered[client.publish("jobs", job, 2).mid] = job
    if role == "producer" and ending.is_set() and not unanswered:
        print("left", name, flush=True)
        sys.exit()


client.on_connect, client.on_message = on_connect, on_message
client.on_subscribe = lambda *_: print("ready", name, flush=True)
client.on_unsubscribe = lambda *_: print("left", name, flush=True)
client.on_publish = lambda _client, _data, mid: print("acked", unanswered.pop(mid), flush=True)
threading.Thread(target=lambda: (sys.stdin.read(), ending.set()), daemon=True).start()
for address in itertools.cycle(sys.argv[4:]):
    host, port = address.split(":")
    online.clear()
    began = time.time_ns() // 1_000_000
    try:
        client.connect(host, int(port), **connect_options)
        while client.loop(WORK / 3) == paho.MQTT_ERR_SUCCESS:
            if online.is_set():
                step()
        if online.is_set():
            print("dropped", name, address, began, flush=True)
    except OSError:
        if client.socket():
            client.socket().close()
    time.sleep(0.1)
