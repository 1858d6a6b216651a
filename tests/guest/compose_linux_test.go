//go:build integration || long

package guest

import "testing"

// The guest has no registry, so only the compose file's members run.
func TestComposeClusterSurvivesAnUpgradeABurstAndAnEngineRestart(t *testing.T) {
	t.Parallel()
	m := boot(t, withSystemd, filesDisk(t, map[string]string{
		"release": artifact(t, buildDir, "amd64"), "rclone": needRclone(t),
		"previous.tar.gz": artifact(t, previousDir, "sluice-*.tar.gz"),
	}))
	m.step(t, "start the previous release", `
		echo 'members=$(echo sluice-m{1,2,3}-1) PATH=$PATH:/mnt/release
			ready() { for port in 2379 12379 22379; do await curl -fsS 127.0.0.1:$port/readyz; done; }' >profile
		. profile
		systemctl start docker
		tar -xzf /mnt/previous.tar.gz --strip-components=1
		cp -r /mnt/release/deploy .
		sh deploy/image.sh localhost/sluice
		sed -i '/^x-environment/a\  ETCD_HEARTBEAT_INTERVAL: "500"\n  ETCD_ELECTION_TIMEOUT: "3000"' deploy/compose.yaml
		docker compose -f deploy/compose.yaml up -d --no-deps m1 m2 m3
		ready
		etcdctl put greeting hello`)
	m.step(t, "make the image without a registry", `
		serve_s3 172.17.0.1
		sh /mnt/release/deploy/image.sh localhost/sluice`)
	m.step(t, "roll out the image and a memory limit", `
		sed -i 's/#mem_limit: 2g/mem_limit: 128m/' deploy/compose.yaml
		`+composeRollout.commands(t)[0]+`
		image=$(docker image inspect -f '{{.Id}}' localhost/sluice)
		for member in $members; do prints "$image" docker inspect -f '{{.Image}}' $member; done
		for port in 2379 12379 22379; do prints $((128 << 20)) metric 127.0.0.1:$port sluice_memory_limit_bytes; done
		prints 3 pgrep -cxu 65532 sluice`)
	m.step(t, "the members come back after a restart of the engine", `
		systemctl stop docker
		prints 0 pgrep -cx sluice
		systemctl start docker
		ready
		await prints hello etcdctl get greeting --print-value-only`)
	m.step(t, "a burst kills no member", `
		pids=$(pgrep -x sluice)
		load burst 60
		ready
		prints "$pids" pgrep -x sluice
		for pid in $pids; do
			cd "/sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)"
			prints 0 counter memory.events oom_kill
			[ "$(counter memory.events max)" -gt 0 ]
		done
		docker kill $members`)
	m.step(t, "the image's CA certificates let it archive over HTTPS", `
		docker run -d --name archiver --read-only -v /tmp --add-host s3.example.com:172.17.0.1 \
			-e AWS_ACCESS_KEY_ID=YOUR_KEY_ID -e AWS_SECRET_ACCESS_KEY=YOUR_SECRET \
			localhost/sluice --archive-url s3://sluice/image --archive-endpoint https://s3.example.com
		docker exec archiver etcdctl --dial-timeout 2m --command-timeout 2m put greeting hello
		await docker exec archiver sluice archive verify s3://sluice/image --archive-endpoint https://s3.example.com`)
}
