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
