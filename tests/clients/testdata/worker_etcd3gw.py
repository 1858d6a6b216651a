"""A worker on OpenStack's etcd3gw. The package's Go comment describes its variables and output.

The library takes one endpoint and no password, and never resumes a watch.
"""

import itertools
import threading
import time

import etcd3gw.watch
from etcd3gw.client import Etcd3Client

from common import ENDPOINTS, KEY, NAME, PREFIX, report, report_json_event, swap_in_json

read_watch = etcd3gw.watch._watch


def read_watch_and_report(*args):
    """The library hides the end of its reading thread. Without this report, a test could only time out."""
    try:
        read_watch(*args)
        report("failed", "watch: ended")
    except Exception as error:
        report("failed", f"watch: the reading thread died of {type(error).__name__}: {error}")


def report_events(events):
    for event in events:
        report_json_event(event)


def main():
    etcd3gw.watch._watch = read_watch_and_report
    host, port = ENDPOINTS[0].split(":")
    client = Etcd3Client(host, port, api_path="/v3/")
    start = int(client.status()["header"]["revision"]) + 1  # get_prefix returns no revision
    report("listed", sum(len(value) for value, _ in client.get_prefix(PREFIX.decode())))
    events, _ = client.watch_prefix(PREFIX.decode(), start_revision=start, prev_kv=True)
    threading.Thread(target=report_events, args=[events], daemon=True).start()
    lock = client.lock(NAME.decode(), ttl=60)
    if not lock.acquire():
        report("failed", "the lock is taken")
    client.put(b"/held/" + NAME, "", lock.lease)
    for turn in itertools.count():
        found = client.get(KEY, metadata=True)
        swap_in_json(int(found[0][1]["mod_revision"]) if found else 0, client.transaction)
        if turn % 4 == 0:
            report("renewed", lock.refresh())
        time.sleep(0.2)


main()
