#!/usr/bin/env python3
"""An example webhook service that authorizes connections, publishes and subscriptions.

    python3 webhook.py [port]

In the broker's configuration file, one pair of lines for each hook:

    allow_anonymous = off
    plugins.vmq_webhooks = on
    plugins.vmq_passwd = off
    plugins.vmq_acl = off
    vmq_webhooks.register.hook = auth_on_register
    vmq_webhooks.register.endpoint = http://127.0.0.1:8080
    vmq_webhooks.publish.hook = auth_on_publish
    vmq_webhooks.publish.endpoint = http://127.0.0.1:8080
    vmq_webhooks.subscribe.hook = auth_on_subscribe
    vmq_webhooks.subscribe.endpoint = http://127.0.0.1:8080

For MQTT 5 clients, add the same three hooks again under other names, with _m5 appended to each hook.
"""
import hmac
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

USERS = {"anna": "secret", "ben": "geheim"}  # a real service would query a database


def may_connect(request):
    expected, given = USERS.get(request["username"]), request["password"]
    return None not in (expected, given) and hmac.compare_digest(expected.encode(), given.encode())


def may_use(request, topic):
    """Each user may use the topics under their own name. For example, anna may use anna/#."""
    return request["username"] in USERS and topic.startswith(request["username"] + "/")


def is_allowed(hook, request):
    if hook == "auth_on_register":
        return may_connect(request)
    if hook == "auth_on_publish":
        return may_use(request, request["topic"])
    if hook == "auth_on_subscribe":
        return all(may_use(request, t["topic"]) for t in request["topics"])
    return False


class Endpoint(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keeps the connection
    wbufsize = -1  # one packet for an answer
    disable_nagle_algorithm = True

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        hook = self.headers["vernemq-hook"].removesuffix("_m5")
        allowed = is_allowed(hook, request)
        answer = json.dumps({"result": "ok" if allowed else {"error": "not_allowed"}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(answer)))
        if allowed:
            self.send_header("Cache-Control", "max-age=60")  # the broker asks again after a minute
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *args):
        pass  # a line for each request would be the slowest part


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if len(sys.argv) > 1 else 8080), Endpoint)
    print("listens on http://%s:%d" % server.server_address, flush=True)
    server.serve_forever()
