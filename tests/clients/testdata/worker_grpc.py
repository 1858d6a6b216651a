"""A worker on gRPC's C core. The package's Go comment describes its variables and output."""

import itertools
import os
import queue
import threading
import time

import grpc
from etcd3 import etcdrpc
from etcd3.etcdrpc import kv_pb2

from common import ENDPOINTS, KEY, NAME, PASSWORD, PREFIX, PREFIX_END, report

channel = grpc.insecure_channel("ipv4:" + ",".join(ENDPOINTS), options=[("grpc.lb_policy_name", os.environ["POLICY"])])
kv, leases = etcdrpc.KVStub(channel), etcdrpc.LeaseStub(channel)
options = {"timeout": 60, "metadata": []}
watching = threading.Event()


def watch(revision):
    while True:
        requests = queue.Queue()
        create = etcdrpc.WatchCreateRequest(key=PREFIX, range_end=PREFIX_END, start_revision=revision, prev_kv=True)
        requests.put(etcdrpc.WatchRequest(create_request=create))
        try:
            responses = etcdrpc.WatchStub(channel).Watch(iter(requests.get, None), metadata=options["metadata"])
            for response in responses:
                watching.set()
                if response.canceled:
                    report("failed", f"watch: canceled: {response.cancel_reason!r}")
                    if response.created:
                        responses.cancel()
                for event in response.events:
                    if event.type == event.DELETE:
                        report("deleted", len(event.prev_kv.value))
                    else:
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
        kv.Range.future(etcdrpc.RangeRequest(key=KEY), **options).cancel()


def lock(lease):
    """The library has no stub for the lock service. A KeyValue has the same first two fields as its request."""
    request = kv_pb2.KeyValue(key=b"/locks/" + NAME, create_revision=lease)
    channel.unary_unary("/v3lockpb.Lock/Lock")(request.SerializeToString(), **options)


def swap():
    found = kv.Range(etcdrpc.RangeRequest(key=KEY), **options).kvs
    revision = found[0].mod_revision if found else 0
    report("got", revision)
    unchanged = etcdrpc.Compare(key=KEY, target=etcdrpc.Compare.MOD, mod_revision=revision)
    put = etcdrpc.RequestOp(request_put=etcdrpc.PutRequest(key=KEY, value=b"v"))
    result = kv.Txn(etcdrpc.TxnRequest(compare=[unchanged], success=[put]), **options)
    if result.succeeded:
        report("put", result.header.revision)
    else:
        report("refused", revision)


def main():
    if PASSWORD:
        login = etcdrpc.AuthenticateRequest(name="app", password=PASSWORD)
        options["metadata"] = [("token", etcdrpc.AuthStub(channel).Authenticate(login, **options).token)]
    listing = kv.Range(etcdrpc.RangeRequest(key=PREFIX, range_end=PREFIX_END), **options)
    report("listed", sum(len(item.value) for item in listing.kvs))
    threading.Thread(target=watch, args=[listing.header.revision + 1], daemon=True).start()
    lease = leases.LeaseGrant(etcdrpc.LeaseGrantRequest(TTL=60), **options).ID
    kv.Put(etcdrpc.PutRequest(key=b"/held/" + NAME, lease=lease), **options)
    lock(lease)
    watching.wait()
    if os.environ["VIA"] != "haproxy-http":  # HAProxy itself takes these resets for a protocol error
        cancel_calls()
    for turn in itertools.count():
        try:
            swap()
            if turn % 4 == 0:
                for response in leases.LeaseKeepAlive(iter([etcdrpc.LeaseKeepAliveRequest(ID=lease)]), **options):
                    report("renewed", response.TTL)
        except grpc.RpcError as error:
            report("failed", f"{error.code()} {error.details()!r}")
        time.sleep(0.2)


main()
