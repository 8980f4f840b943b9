"""One Paho client of TestSystemRollingRestarts. The argument is a pahoSpec in JSON.

It prints one line for each event: the time, its id, its node, the kind of event, and details.
Every message has its own topic, which ends all lines about that message.
A publisher reads the commands "burst", "pause" (until the next burst) and "finish". The end of the input ends the client.
"""
import datetime
import itertools
import json
import os
import queue
import re
import sys
import threading
import time

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

WINDOW = 20  # Paho's default
BURST = 150
INTERVAL = 0.1
DENIALS = 4, 5, 0x86, 0x87


class Client:
    def __init__(self, spec):
        self.spec, self.node = spec, "-"
        self.topics = {}  # by packet identifier
        self.commands = queue.SimpleQueue()
        self.online = self.subscribed = self.finishing = False
        self.sent = self.completed = self.burst = self.due = 0
        options, self.connect_options = {"clean_session": spec["Clean"]}, {}
        if spec["Version"] == 5:
            properties = Properties(PacketTypes.CONNECT)
            properties.SessionExpiryInterval = 0 if spec["Clean"] else 86400
            options, self.connect_options = {}, {"clean_start": spec["Clean"], "properties": properties}
        if hasattr(paho, "CallbackAPIVersion"):
            options["callback_api_version"] = paho.CallbackAPIVersion.VERSION1
        self.paho = paho.Client(client_id=spec["ID"], protocol=spec["Version"], **options)
        self.paho.tls_set(os.environ["MQTT_CA_FILE"])
        self.paho.username_pw_set(os.environ["MQTT_USER"], os.environ["MQTT_PASSWORD"])
        for name in "on_log", "on_connect", "on_subscribe", "on_message", "on_publish":
            setattr(self.paho, name, getattr(self, name))

    def report(self, *words):
        print(datetime.datetime.now().isoformat(timespec="microseconds"), self.spec["ID"], self.node, *words)

    def on_log(self, _client, _data, _level, text):
        if found := re.match(r"(\w+ PUBLISH \(.*? m(\d+)\)), .*?(jobs/[\w/-]+)", text):
            self.topics[int(found[2])] = found[3]
            self.report("packet", found[1], found[3])
        elif found := re.match(r"\w+ PUB.*Mid: (\d+)", text):
            self.report("packet", text, self.topics.get(int(found[1]), "unknown"))
        else:
            self.report("log", text)

    def on_connect(self, _client, _data, _flags, code, _properties=None):
        if code in DENIALS:
            self.report("denied", "CONNACK", code)
        if code != 0:
            return
        self.online = True
        if self.spec["Filter"] and (self.spec["Clean"] or not self.subscribed):
            self.paho.subscribe(self.spec["Filter"], 2)
        else:
            self.report("ready")

    def on_subscribe(self, _client, _data, _id, codes, _properties=None):
        self.subscribed = codes[0] == 2
        self.report("ready" if self.subscribed else "denied", codes[0])

    def on_message(self, _client, _data, message):
        self.report("received", message.topic)
        time.sleep(0.001)  # the work, during which further exchanges stay open

    def on_publish(self, _client, _data, packet_id):
        self.completed += 1
        self.report("completed", self.topics[packet_id])

    def read_commands(self):
        for line in sys.stdin:
            self.commands.put(line.strip())
        os._exit(0)

    def publish(self):
        while not self.commands.empty():
            command = self.commands.get()
            self.finishing = command == "finish"
            self.burst, self.due = (BURST, 0) if command == "burst" else (0, float("inf"))
        if self.finishing:
            if self.completed == self.sent:
                self.report("finished")
                sys.exit()
            return
        while self.online and self.sent - self.completed < WINDOW and (self.burst or time.monotonic() >= self.due):
            self.sent, self.burst, self.due = self.sent + 1, max(self.burst - 1, 0), time.monotonic() + INTERVAL
            self.paho.publish(f"jobs/{self.spec['ID']}/{self.sent}", "job", 2)

    def run(self):
        threading.Thread(target=self.read_commands, daemon=True).start()
        for node in itertools.cycle(self.spec["Nodes"]):
            self.node = node["Name"]
            host, port = node["Address"].split(":")
            began = time.time_ns() // 1_000_000
            try:
                self.paho.connect(host, int(port), **self.connect_options)
            except OSError:
                pass  # the node is down
            else:
                while self.paho.loop(INTERVAL) == paho.MQTT_ERR_SUCCESS:
                    if not self.spec["Filter"]:
                        self.publish()
                    sys.stdout.flush()
                if self.online:
                    self.report("dropped", node["Address"], began)
                self.online = False
                self.report("offline")
                sys.stdout.flush()
            time.sleep(0.1)


sys.stdout.reconfigure(write_through=False)  # even with PYTHONUNBUFFERED
Client(json.loads(sys.argv[1])).run()
