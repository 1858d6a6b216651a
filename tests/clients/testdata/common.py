"""What the Python workers share. Importing it makes the program exit when its standard input closes."""

import base64
import os
import threading

NAME = os.environ["WORKER"].encode()
ENDPOINTS = os.environ["ENDPOINTS"].split(",")
PASSWORD = os.environ["PASSWORD"]
PREFIX, PREFIX_END = b"/" + NAME + b"/", b"/" + NAME + b"0"
KEY = PREFIX + b"key"


def report(kind, value):
    line = f"{kind} {value}".replace("\n", " ")
    os.write(1, f"{line}\n".encode())


def encode(data):
    return base64.b64encode(data).decode()


def report_json_event(event):
    if event.get("type") == "DELETE":
        report("deleted", len(base64.b64decode(event["prev_kv"]["value"])))
    else:
        report("event", event["kv"]["version"])


def swap_in_json(revision, transaction):
    """Puts the key if it was last modified at revision. The function transaction sends the request."""
    report("got", revision)
    result = transaction({
        "compare": [{"key": encode(KEY), "target": "MOD", "result": "EQUAL", "mod_revision": revision}],
        "success": [{"request_put": {"key": encode(KEY), "value": encode(b"v")}}],
    })
    if result.get("succeeded"):
        report("put", result["header"]["revision"])
    else:
        report("refused", revision)


def exit_with_input():
    os.read(0, 1)
    os._exit(0)


threading.Thread(target=exit_with_input, daemon=True).start()
