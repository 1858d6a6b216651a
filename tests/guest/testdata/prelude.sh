# Precedes every script in the guest. A test adds its own variables and functions to /root/profile.
set -eE
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
export PATH=$PATH:/usr/lib/sluice:/mnt DEBIAN_FRONTEND=noninteractive
export ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s

# prints WANT COMMAND... fails unless the command's output is WANT.
prints() {
  local got
  got=$("${@:2}") || true
  [ "$got" = "$1" ] || { echo "${*:2}: got '$got', want '$1'" >&2; return 1; }
}

# await COMMAND... repeats a command until it succeeds.
await() {
  local end=$((SECONDS + 90))
  until "$@" >/run/attempt 2>&1; do
    ((SECONDS < end)) || { echo "gave up on: $*"; cat /run/attempt; return 1; }
    sleep 2
  done
}

# metric URL NAME [CURL_FLAG...] prints a member's sample as an integer.
metric() { curl -fsS "${@:3}" "$1/metrics" | awk -v name="$2" '$1 == name {printf "%.0f\n", $2}'; }

# counter FILE NAME prints a counter of a cgroup.
counter() { awk -v name="$2" '$1 == name {print $2}' "$1"; }

# property NAME [UNIT]
property() { systemctl show --value -p "$1" "${2:-sluice}"; }

# serve_s3 ADDRESS makes the guest itself the manual's S3 server, with a certificate from a CA that the guest trusts.
serve_s3() {
  mkdir -p /srv/s3/sluice
  echo "$1 s3.example.com" >>/etc/hosts
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=s3 -keyout /srv/s3.key \
    -out /usr/local/share/ca-certificates/s3.crt -addext subjectAltName=DNS:s3.example.com
  cat /usr/local/share/ca-certificates/s3.crt >>/etc/ssl/certs/ca-certificates.crt
  systemd-run --unit s3 /mnt/rclone serve s3 /srv/s3 --addr "$1:443" --auth-key YOUR_KEY_ID,YOUR_SECRET --config= \
    --cert /usr/local/share/ca-certificates/s3.crt --key /srv/s3.key
  await curl -sS https://s3.example.com
}

diagnose() {
  set +e
  if [ -d /run/systemd/system ]; then
    systemctl list-jobs
    journalctl -b -n 50 | cut -c-400
    if systemctl -q is-active docker; then
      docker ps -a
      docker ps -aq | xargs -rn1 docker logs --tail 10 2>&1 | cut -c-400
    fi
  else
    dmesg | tail
    tail -n 30 member.log
  fi
}

[ ! -e /root/profile ] || . /root/profile
