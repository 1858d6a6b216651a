"""A worker that watches through websocket-client, and posts its other calls as a web page would.

The package's Go comment describes its variables and output. After a failure, it moves to the next endpoint.
"""

import base64
import contextlib
import functools
import itertools
import json
import threading
import time

import requests
import websocket

from common import (ENDPOINTS, KEY, NAME, PASSWORD, PREFIX, PREFIX_END, encode, report, report_json_event,
                    swap_in_json)

PREFIX_RANGE = {"key": encode(PREFIX), "range_end": encode(PREFIX_END)}
session = requests.Session()


def post(endpoint, path, body):
    response = session.post(f"http://{endpoint}/v3/{path}", json=body, timeout=60)
    response.raise_for_status()
    return response.json()


def watch(revision, token):
    # A browser cannot set a header on a websocket, so the token is sent as a subprotocol.
    header = {"Sec-WebSocket-Protocol": "Bearer, " + token} if token else {}
    for endpoint in itertools.cycle(ENDPOINTS):
        try:
            socket = websocket.create_connection(f"ws://{endpoint}/v3/watch", header=header, skip_utf8_validation=True)
            with contextlib.closing(socket):
                create = {**PREFIX_RANGE, "start_revision": revision, "prev_kv": True}
                socket.send(json.dumps({"create_request": create}))
                while True:
                    message = json.loads(socket.recv())
                    if "error" in message or message["result"].get("canceled"):
                        raise ValueError(message)
                    for event in message["result"].get("events", []):
                        report_json_event(event)
                        revision = int(event["kv"]["mod_revision"]) + 1
        except (OSError, ValueError, websocket.WebSocketException) as error:
            report("failed", f"watch: {type(error).__name__}: {error}")
        time.sleep(0.1)


def main():
    endpoints = itertools.cycle(ENDPOINTS)
    call = functools.partial(post, next(endpoints))
    token = None
    if PASSWORD:
        token = call("auth/authenticate", {"name": "app", "password": PASSWORD})["token"]
        session.headers["Authorization"] = token
    listing = call("kv/range", PREFIX_RANGE)
    report("listed", sum(len(base64.b64decode(item["value"])) for item in listing.get("kvs", [])))
    threading.Thread(target=watch, args=[int(listing["header"]["revision"]) + 1, token], daemon=True).start()
    lease = call("lease/grant", {"TTL": 60})["ID"]
    call("kv/put", {"key": encode(b"/held/" + NAME), "lease": lease})
    call("lock/lock", {"name": encode(b"/locks/" + NAME), "lease": lease})
    for turn in itertools.count():
        try:
            found = call("kv/range", {"key": encode(KEY)}).get("kvs")
            swap_in_json(found[0]["mod_revision"] if found else 0, functools.partial(call, "kv/txn"))
            if turn % 4 == 0:
                report("renewed", call("lease/keepalive", {"ID": lease})["result"].get("TTL", 0))
        except requests.RequestException as error:
            report("failed", error)
            call = functools.partial(post, next(endpoints))
        time.sleep(0.2)


main()
