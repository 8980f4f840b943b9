"""A durable client that prints each payload after its work. Usage: client.py HOST CA_FILE CLIENT_ID FILTER [QOS]"""
import os
import sys
import time

import paho.mqtt.client as mqtt

host, ca_file, client_id, topic, *qos = sys.argv[1:]


def work(_client, _data, job):
    time.sleep(0.001)
    os.write(1, job.payload + b"\n")


client = mqtt.Client(client_id=client_id, clean_session=False)
client.username_pw_set("alice", "secret")
client.tls_set(ca_file)
client.on_connect = lambda *_: client.subscribe(topic, *map(int, qos))
client.on_subscribe = lambda *_: os.write(1, b"subscribed\n")
client.on_message = work
client.connect(host, 8883)
client.loop_forever()
