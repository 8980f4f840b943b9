"""Usage: producer.py HOST:PORT TOPIC FIRST COUNT RATE

Publishes numbered QoS 2 jobs at a steady rate, and exits when all are acknowledged. Paho keeps them while the node is down.
"""
import os
import sys
import threading
import time

import paho.mqtt.client as mqtt

host, port = sys.argv[1].split(":")
topic = sys.argv[2]
first, count, rate = map(int, sys.argv[3:])
acknowledged = threading.Semaphore(0)

client = mqtt.Client(client_id=f"producer-{first}", clean_session=False)
client.on_publish = lambda *_: acknowledged.release()
client.tls_set(os.environ["MQTT_CA_FILE"])
client.username_pw_set(os.environ["MQTT_USER"], os.environ["MQTT_PASSWORD"])
client.connect(host, int(port))
client.loop_start()
start = time.monotonic()
for i in range(count):
    time.sleep(max(start + i / rate - time.monotonic(), 0))
    client.publish(topic, str(first + i), qos=2)
for _ in range(count):
    acknowledged.acquire()
client.disconnect()
client.loop_stop()
