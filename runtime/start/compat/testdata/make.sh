#!/usr/bin/env bash
# Writes the archives in this directory with the real servers, which the long tests of tests/operations have cached.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}
declare -A etcd=([3.4]=$cache/sluice-etcd-3.4/usr/bin/etcd [3.5]=$cache/sluice-older/3.5.16/etcd
  [3.6]=$cache/sluice-older/3.6.5/etcd)
client=http://127.0.0.1:9379 peer=http://127.0.0.1:9380 pid=
member=(--name m --data-dir data --initial-advertise-peer-urls $peer --initial-cluster m=$peer)
work=$(mktemp -d)
trap '[ -z "$pid" ] || kill -9 $pid; rm -r "$work"' EXIT
cd "$work"

ctl() { "${etcd[3.4]}ctl" --endpoints $client "$@" >/dev/null; }
start() {
  "${etcd[$1]}" "${member[@]}" --listen-peer-urls $peer --listen-client-urls $client --advertise-client-urls $client \
    --heartbeat-interval 20 --election-timeout 200 "${@:2}" 2>>log &
  pid=$!
}
run() {
  start "$@"
  until curl -s $client/version | grep -q "cluster\":\"$1"; do sleep 0.1; done
}
write() { for i in $(seq 12); do ctl put "k$i" v; done; }
stop() { kill "${1:--TERM}" $pid; wait $pid || true; pid=; }
keep() {
  truncate -s 64K data/member/wal/*.wal # the rest is preallocated zeros
  tar -c -C data --exclude='*.tmp' member | gzip -9 >"$out/$1.tar.gz"
}

run 3.4 --snapshot-count 5 --initial-cluster-token former; write; ctl snapshot save backup.db; stop; keep 3.4-snapshot
rm -r data; ctl snapshot restore backup.db "${member[@]}"; keep 3.4-restored
run 3.4 --backend-batch-interval 1h; write; stop -KILL; keep 3.4-restored-killed
for release in 3.4 3.5 3.6; do run $release; write; stop; done; keep 3.6-former-member
rm -r data; "${etcd[3.5]}utl" snapshot restore backup.db "${member[@]}"; keep 3.5-restored
rm -r data; run 3.5 --snapshot-count 5; write; stop; keep 3.5-snapshot
run 3.6; write; stop -KILL; keep 3.6-upgraded
rm -r data; run 3.5 --backend-batch-interval 1h; write; stop -KILL; keep 3.5-killed
rm -r data; run 3.5 --enable-v2 --snapshot-count 5; curl -sXPUT $client/v2/keys/a?value=b; write; stop; keep 3.5-v2
