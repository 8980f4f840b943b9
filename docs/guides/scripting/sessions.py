"""Prints every session of a cluster. Usage: MQADMIN_API_KEY=KEY python3 sessions.py URL"""
import json
import os
import sys
import urllib.parse
import urllib.request


def sessions(url, key):
    query = {"limit": 1000}
    while True:
        request = urllib.request.Request(f"{url}/api/v3/sessions?{urllib.parse.urlencode(query)}", headers={"Authorization": f"Bearer {key}"})
        with urllib.request.urlopen(request, timeout=30) as response:
            page = json.load(response)
        yield from page["rows"]
        query["page_token"] = page["summary"]["next_page_token"]
        if not query["page_token"]:
            return


for session in sessions(sys.argv[1], os.environ["MQADMIN_API_KEY"]):
    print(session["client_id"], "online" if session.get("is_online") else "offline")
