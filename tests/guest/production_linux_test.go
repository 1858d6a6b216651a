//go:build integration || long

package guest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"sluice/tests/testkit/s3"
)

// threeMachines makes one guest stand in for three. m1 has the package's unit. m2 and m3 have copies of it, with their
// own directories and network namespaces.
const threeMachines = `
	cd /etc/systemd/system
	printf '%s\n' [Unit] Before=network-online.target [Service] Type=oneshot RemainAfterExit=yes \
		'ExecStart=bash /mnt/network.sh' [Install] WantedBy=network-online.target >site.service
	for m in m2 m3; do
		sed -E "s#(Directory=|/etc/|/var/lib/|/var/backups/)sluice#&-$m#
			/^\[Service/a NetworkNamespacePath=/run/netns/$m" /lib/systemd/system/sluice.service >sluice-$m.service
	done
	for unit in sluice sluice-m2 sluice-m3; do
		mkdir $unit.service.d
		printf '%s\n' [Service] 'Environment=ETCD_HEARTBEAT_INTERVAL=500 ETCD_ELECTION_TIMEOUT=3000' \
			>$unit.service.d/emulation.conf
	done
	systemctl enable --now site
	serve_s3 10.0.0.1`

var (
	ofOneMachine = regexp.MustCompile(`(/etc/|/var/backups/|systemctl [a-z -]*)sluice\b`)
	exportLine   = regexp.MustCompile(`(?m)^export .*\n`)
)

// onMember adapts commands for the first of threeMachines to the nth.
func onMember(n int, commands string) string {
	if n == 1 {
		return commands
	}
	commands = strings.ReplaceAll(commands, "NAME=m1 IP=10.0.0.1", fmt.Sprintf("NAME=m%d IP=10.0.0.%[1]d", n))
	return ofOneMachine.ReplaceAllString(commands, fmt.Sprintf("${0}-m%d", n))
}

func needRclone(t *testing.T) string {
	t.Helper()
	program, err := s3.Rclone()
	must(t, err)
	return program
}

func TestPackageRunsTheProductionPageAndSurvivesAReboot(t *testing.T) {
	t.Parallel()
	m := boot(t, withSystemd, filesDisk(t, map[string]string{
		"sluice.deb": artifact(t, buildDir, "dist/*_amd64.deb"), "rclone": needRclone(t),
	}))
	m.step(t, "installing does not start the member", `
		apt install /mnt/sluice.deb
		prints inactive systemctl is-active sluice
		prints disabled systemctl is-enabled sluice
		prints '600 root' stat -c '%a %U' /etc/sluice/sluice.env
		ls /usr/share/man/man1/sluice.1* /usr/share/bash-completion/completions/sluice`)
	m.step(t, "prepare the site", threeMachines)
	followProductionPage(t, m)

	for n := 3; n >= 1; n-- {
		m.step(t, fmt.Sprint("change a setting of m", n), onMember(n, `
			NAME=m1 IP=10.0.0.1
			sed -i s/QUOTA_BACKEND_BYTES=.*/QUOTA_BACKEND_BYTES=1GiB/ /etc/sluice/sluice.env
			`+unitRollout.commands(t)[0])+fmt.Sprintf(`
			prints $((1 << 30)) metric https://10.0.0.%d:2381 etcd_server_quota_backend_bytes \
				--cacert client-ca.crt --cert root.crt --key root.key`, n))
	}
	rebootWithoutQuorum(t, m)
}

func followProductionPage(t *testing.T, m *machine) {
	m.step(t, certificateSteps.heading, certificateSteps.commands(t)[0])
	for n := 1; n <= 3; n++ {
		m.step(t, fmt.Sprint("start m", n), onMember(n, strings.Join(memberSteps.commands(t), "")))
	}
	users := userSteps.commands(t)
	m.step(t, userSteps.heading, users[0])
	m.run(t, "cat >profile <<'END'\n"+strings.Join(exportLine.FindAllString(users[0], -1), "")+"END")
	// A slow sync is a finding, which makes the status's exit code 1.
	m.step(t, "use the cluster", `
		use() { `+strings.TrimSpace(users[1])+` | grep 'Live voters: 3 of 3'; }
		await use
		prints hello etcdctl get /app/greeting --print-value-only
		ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key etcdctl put /other x 2>&1 | grep 'permission denied'
		prints sluice ps -o user= "$(property MainPID)"
		await compgen -G '/var/backups/sluice/*.db'`)
	m.step(t, alertSteps.heading, "cp /usr/share/doc/sluice/deploy/alerts.yaml .\n"+alertSteps.commands(t)[0]+`
		scraped() { curl -fsS localhost:9090/api/v1/query -d 'query=sum(up)' | grep -F ',"3"]'; }
		await scraped
		curl -fsS localhost:9090/api/v1/rules | grep -c SluiceMemberDown
		systemctl stop prometheus`)
	m.step(t, restoreSteps.heading, "cat >drill.sh <<'END'\nrm -rf drill\n"+restoreSteps.commands(t)[0]+
		"grep /app/greeting drill/member/snap/db\nEND\nawait bash -e drill.sh")
}

func rebootWithoutQuorum(t *testing.T, m *machine) {
	m.run(t, `
		printf '%s\n' [Unit] After=multi-user.target [Service] 'ExecStart=touch /run/booted' \
			[Install] WantedBy=multi-user.target >/etc/systemd/system/late.service
		systemctl --no-reload enable late
		systemctl --no-reload disable sluice-m2 sluice-m3
		property InvocationID >invocation`)
	m.reboot(t)
	m.step(t, "the shutdown has stopped the member cleanly", `
		journalctl -b -1 INVOCATION_ID="$(cat invocation)" >shutdown
		grep 'Deactivated successfully' shutdown || { journalctl -b -1 -n 30 -u sluice; false; }`)
	m.step(t, "the boot finishes without a quorum", `
		await test -e /run/booted
		prints active systemctl is-active multi-user.target
		await curl -fsSm 20 --cacert m1/peer-ca.crt --cert m1/peer.crt --key m1/peer.key https://10.0.0.1:2380/version
		prints activating systemctl is-active sluice`)
	m.step(t, "the member serves once a peer is back", `
		systemctl start sluice-m2
		await systemctl is-active sluice
		ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 await prints hello etcdctl get /app/greeting --print-value-only
		prints 0 property NRestarts`)
}
