# Functions for the scripts in scripts_linux_test.go. They also get these variables:
#   URL    the client address of the member in ./default.etcd
#   OTHER  that of another cluster, on the default port
#   FREE   an unused address, and LISTEN the flags with which a member uses it
#   QUIET  a time after the member's last write

# await repeats a command until it succeeds or $PATIENCE seconds have passed, and prints its last output.
await() {
  local out
  until out=$("$@"); do
    ((SECONDS < PATIENCE)) || return 1
    sleep 0.1
  done
  echo "$out"
}

listens() { (: <"/dev/tcp/${FREE/://}") 2>/dev/null; }

# serve starts a server on $FREE, which runs until the shell exits.
serve() {
  "$@" >&2 &
  trap "kill $!; wait" EXIT
  PATIENCE=120 await listens
  PATIENCE=120 await etcdctl --endpoints "$FREE" get ready
}

# member N starts one of three members with further flags. It serves port 501N, and has the process ID ${pids[N]}.
member() {
  local client=http://127.0.0.1:501$1 peer=http://127.0.0.1:502
  sluice --name "n$1" --data-dir "$TMPDIR/n$1" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer$1" --initial-advertise-peer-urls "$peer$1" --unsafe-no-fsync \
    --initial-cluster "n1=${peer}1,n2=${peer}2,n3=${peer}3" "${@:2}" 2>/dev/null >&2 &
  pids[$1]=$!
  trap 'kill -9 "${pids[@]}"; wait' EXIT
}

# formed waits until all three members serve.
formed() {
  export ETCDCTL_ENDPOINTS=127.0.0.1:5011,127.0.0.1:5012,127.0.0.1:5013
  PATIENCE=120 await etcdctl endpoint health >&2
}
