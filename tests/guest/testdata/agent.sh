# Runs the scripts that the host sends to a virtio port, one base64 line each.
until port=$(ls /dev/vport*p1); do sleep 0.2; done
exec 3<>"$port"
export HOME=/root
cd
printf '\n@@ready\n' >&3
while read -r script <&3; do
  { echo '. /mnt/prelude.sh'; base64 -d <<<"$script"; } >/run/script
  # After a script that hangs, the host can still ask for the logs.
  timeout -k 5 300 bash /run/script </dev/null >&3 2>&3 3>&-
  printf '\n@@done %d\n' $? >&3
done
