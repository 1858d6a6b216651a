# The guest's first process. The kernel's command line sets boot_mode.
export PATH=/usr/sbin:/usr/bin
if [ "$boot_mode" = agent ]; then
  mount -t proc proc /proc
  mount -t sysfs sys /sys
  ip link set lo up
  exec bash /mnt/agent.sh
fi

# The agent does not wait for other services, so it can examine a boot that hangs.
printf '%s\n' '[Service]' 'ExecStart=bash /mnt/agent.sh' IgnoreSIGPIPE=no >/etc/systemd/system/agent.service
ln -sf ../agent.service /etc/systemd/system/multi-user.target.wants/
# Nobody logs in, and no device is added.
for unit in systemd-logind systemd-udev-trigger systemd-udevd modprobe@; do
  ln -sf /dev/null /etc/systemd/system/$unit.service
done
exec /sbin/init
