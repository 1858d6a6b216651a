# Functions for the scripts in scripts_linux_test.go. They also get these variables:
#   URL    the client address of the member in ./default.etcd
#   OTHER  that of another cluster, on the default port
#   FREE   an unused address, and LISTEN the flags with which a member uses it
#   QUIET  a time after the member's last write

# await repeats a command until it succeeds or $TIMEOUT seconds have passed, and prints its last output.
await() {
  local out
  until out=$("$@"); do
    ((SECONDS < TIMEOUT)) || return 1
    sleep 0.1
  done
  echo "$out"
}

listens() { (: <"/dev/tcp/${FREE/://}") 2>/dev/null; }

# serve starts a server on $FREE, which runs until the shell exits.
serve() {
  "$@" >&2 &
  trap "kill $!; wait" EXIT
  TIMEOUT=120 await listens
  TIMEOUT=120 await etcdctl --endpoints "$FREE" get ready
}

# member N starts one of three members with further flags. It serves port 501N, and has the process ID ${pids[N]}.
# $UNDER can name a wrapper.
member() {
  local client=http://127.0.0.1:501$1 peer=http://127.0.0.1:502
  $UNDER sluice --name "n$1" --data-dir "$TMPDIR/n$1" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer$1" --initial-advertise-peer-urls "$peer$1" --unsafe-no-fsync \
    --initial-cluster "n1=${peer}1,n2=${peer}2,n3=${peer}3" "${@:2}" 2>/dev/null >&2 &
  pids[$1]=$!
  trap 'kill -9 "${pids[@]}"; wait' EXIT
}

# formed waits until all three members serve.
formed() {
  export ETCDCTL_ENDPOINTS=127.0.0.1:5011,127.0.0.1:5012,127.0.0.1:5013
  TIMEOUT=120 await etcdctl endpoint health >&2
}

# strand leaves member 3 unable to rejoin while the others serve: they move to peer ports that it does not know.
# They must already listen on 503N too.
strand() {
  local n id peer=http://127.0.0.1:50
  kill "${pids[3]}"
  wait "${pids[3]}"
  export ETCDCTL_ENDPOINTS=127.0.0.1:5011,127.0.0.1:5012
  for n in 1 2; do
    id=$(TIMEOUT=120 await etcdctl member list | grep ", n$n," | cut -d, -f1)
    TIMEOUT=120 await moved "$id" "${peer}3$n" >&2
  done
  TIMEOUT=120 await etcdctl endpoint health >&2
  kill "${pids[1]}" "${pids[2]}"
  wait
  for n in 1 2 3; do member $n --listen-peer-urls "${peer}3$n"; done
  TIMEOUT=120 await etcdctl endpoint health >&2
  ETCDCTL_ENDPOINTS=127.0.0.1:5013
}

moved() { etcdctl member update "$1" --peer-urls "$2" || etcdctl member list | grep "$2"; }

# slowly DELAY runs a command whose calls of fdatasync take that much longer.
slowly() {
  exec strace -D -f --seccomp-bpf -qq -o /dev/null -e trace=fdatasync -e "inject=fdatasync:delay_exit=$1" "${@:2}"
}

# metric prints a whole number from the metrics of $FREE.
metric() { curl -s "$FREE/metrics" | awk -v name="$1" '$1 == name { n = $2 } END { printf "%d\n", n }'; }

# load puts values on $FREE.
load() { sluice bench --endpoints "$FREE" --workload put --keys 16 --conns 4 "$@" >&2; }

# gate NAME STATE runs a load with further flags, and succeeds if the gate was "closed" at times or always "open".
gate() {
  local name="sluice_gate_held_total{gate=\"$1\"}" before state=open
  before=$(metric "$name")
  load "${@:3}" || return
  (($(metric "$name") == before)) || state=closed
  [ $state = "$2" ] && echo "$state"
}
