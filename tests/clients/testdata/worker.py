"""A worker on gRPC's C core. The package's Go comment describes its arguments and output."""

import itertools
import os
import queue
import sys
import threading
import time

import grpc
from etcd3 import etcdrpc

DEADLINE_SECONDS = 60

key, endpoints, policy = sys.argv[1].encode(), sys.argv[2], sys.argv[3]
channel = grpc.insecure_channel("ipv4:" + endpoints, options=[("grpc.lb_policy_name", policy)])
kv, leases = etcdrpc.KVStub(channel), etcdrpc.LeaseStub(channel)
watching = threading.Event()


def report(kind, value):
    os.write(1, f"{kind} {value}\n".encode())


def watch():
    revision = 1
    while True:
        requests = queue.Queue()
        requests.put(etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(key=key, start_revision=revision)))
        try:
            for response in etcdrpc.WatchStub(channel).Watch(iter(requests.get, None)):
                watching.set()
                for event in response.events:
                    report("event", event.kv.version)
                    revision = event.kv.mod_revision + 1
            report("failed", "watch: ended")
        except grpc.RpcError as error:
            report("failed", f"watch: {error.code()} {error.details()!r}")
        requests.put(None)
        time.sleep(0.1)


def cancel_calls():
    """Makes the library reset streams that it has not opened yet. The watch on the same connection must survive."""
    for _ in range(200):
        kv.Range.future(etcdrpc.RangeRequest(key=key)).cancel()


def exit_with_input():
    sys.stdin.read()
    os._exit(0)


def main():
    threading.Thread(target=exit_with_input, daemon=True).start()
    threading.Thread(target=watch, daemon=True).start()
    lease = leases.LeaseGrant(etcdrpc.LeaseGrantRequest(TTL=60), DEADLINE_SECONDS).ID
    kv.Put(etcdrpc.PutRequest(key=b"held/" + key, lease=lease), DEADLINE_SECONDS)
    watching.wait()
    cancel_calls()
    for turn in itertools.count():
        try:
            report("put", kv.Put(etcdrpc.PutRequest(key=key, value=b"v"), DEADLINE_SECONDS).header.revision)
            report("got", kv.Range(etcdrpc.RangeRequest(key=key), DEADLINE_SECONDS).kvs[0].mod_revision)
            if turn % 4 == 0:
                renewal = iter([etcdrpc.LeaseKeepAliveRequest(ID=lease)])
                for response in leases.LeaseKeepAlive(renewal, DEADLINE_SECONDS):
                    report("renewed", response.TTL)
        except grpc.RpcError as error:
            report("failed", f"{error.code()} {error.details()!r}")
        time.sleep(0.2)


main()
