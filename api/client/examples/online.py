#!/usr/bin/env python3
"""An example of the admin API in Python. It prints the id and node of each connected client.

It uses the REST API, so the HTTP listener needs the module rest_api. It needs only the standard library.

    MQADMIN_TOKEN=$(mqadmin api-key create role=viewer) python3 online.py http://127.0.0.1:8888
"""
import json
import os
import sys
import urllib.error
import urllib.parse
import urllib.request


def get(base, path, query):
    url = f"{base}/api/v3{path}?{urllib.parse.urlencode(query, doseq=True)}"
    request = urllib.request.Request(url, headers={"x-api-key": os.environ["MQADMIN_TOKEN"]})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)


def main(base):
    query = {"fields": ["client_id", "node"], "filters": "is_online=true", "limit": 1000}
    while True:
        page = get(base, "/sessions", query)
        for row in page["rows"]:
            print(json.dumps(row["client_id"]), row["node"])
        for failure in page["summary"]["failures"]:
            sys.exit(f"the clients of {failure['node']} are missing: {failure['message']}")
        query["page_token"] = page["summary"]["next_page_token"]
        if not query["page_token"]:
            return


if __name__ == "__main__":
    if len(sys.argv) != 2 or "MQADMIN_TOKEN" not in os.environ:
        sys.exit(__doc__)
    try:
        main(sys.argv[1].rstrip("/"))
    except urllib.error.HTTPError as error:
        sys.exit(f"{error}: {error.read().decode().strip()}")
    except urllib.error.URLError as error:
        sys.exit(f"cannot reach {sys.argv[1]}: {error.reason}")
