//go:build integration || long

package guest

import "testing"

func TestPackageKeepsDataAcrossUpgradeAndPurge(t *testing.T) {
	t.Parallel()
	m := boot(t, withSystemd, filesDisk(t, map[string]string{
		"previous.deb": artifact(t, previousDir, "sluice_*.deb"), "sluice.deb": artifact(t, buildDir, "dist/*_amd64.deb"),
	}))
	m.step(t, "run the previous release", `
		apt install /mnt/previous.deb
		echo ETCD_QUOTA_BACKEND_BYTES=$((1 << 30)) >>/etc/sluice/sluice.env
		systemctl enable --now sluice
		etcdctl put greeting hello`)
	m.step(t, "an upgrade keeps the settings and the process", `
		pid=$(property MainPID) settings=$(cat /etc/sluice/sluice.env)
		apt install -o Dpkg::Options::=--force-confold /mnt/sluice.deb
		prints "$settings" cat /etc/sluice/sluice.env
		prints "$pid" property MainPID
		prints '/usr/bin/sluice (deleted)' readlink /proc/$pid/exe
		prints no property NeedDaemonReload
		prints enabled systemctl is-enabled sluice`)
	m.step(t, "a restart completes the upgrade", `
		systemctl restart sluice
		prints /usr/bin/sluice readlink "/proc/$(property MainPID)/exe"
		prints $((1 << 30)) metric 127.0.0.1:2381 etcd_server_quota_backend_bytes
		prints hello etcdctl get greeting --print-value-only`)
	m.step(t, "a purge stops the member and keeps its data", `
		pid=$(property MainPID)
		apt purge -y sluice
		prints '' ls -d /proc/$pid /usr/bin/sluice /etc/sluice/sluice.env /etc/systemd/system/*.wants/sluice.service
		prints sluice stat -c %U /var/lib/sluice/member/snap/db`)
	m.step(t, "a new installation serves that data", `
		dpkg -i /mnt/sluice.deb
		systemctl start sluice
		prints hello etcdctl get greeting --print-value-only`)
}

func TestPackageUnitSurvivesSignalsAndABurstUnderLimits(t *testing.T) {
	t.Parallel()
	m := boot(t, withSystemd, filesDisk(t, map[string]string{"sluice.deb": artifact(t, buildDir, "dist/*_amd64.deb")}))
	m.step(t, "MemoryHigh is a memory limit", `
		dpkg -i /mnt/sluice.deb
		systemctl set-property sluice MemoryHigh=300M
		systemctl start sluice
		prints $((300 << 20)) metric 127.0.0.1:2381 sluice_memory_limit_bytes`)
	m.step(t, "the member comes back after a signal", `
		for signal in HUP INT TERM KILL; do
			restarts=$(property NRestarts)
			kill -$signal "$(property MainPID)"
			await prints $((restarts + 1)) property NRestarts
			await systemctl is-active sluice
		done
		systemctl stop sluice
		prints inactive systemctl is-active sluice`)
	m.step(t, "MemoryMax overrides a larger setting", `
		echo ETCD_MEMORY_LIMIT=2GiB >>/etc/sluice/sluice.env
		systemctl set-property sluice MemoryHigh=infinity MemoryMax=128M CPUQuota=50%
		systemctl start sluice
		prints $((128 << 20)) metric 127.0.0.1:2381 sluice_memory_limit_bytes`)
	m.step(t, "a burst reaches both limits and kills nothing", `
		pid=$(property MainPID)
		cd /sys/fs/cgroup/system.slice/sluice.service
		throttled=$(counter cpu.stat nr_throttled)
		load burst 125
		prints "$pid" property MainPID
		prints 0 counter memory.events oom_kill
		[ "$(counter memory.events max)" -gt 0 ]
		[ "$(counter cpu.stat nr_throttled)" -gt "$throttled" ]`)
}
