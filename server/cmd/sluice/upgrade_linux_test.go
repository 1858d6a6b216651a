package main

const (
	threeMembers = "member 1; member 2; member 3; formed; "
	namedEtcd    = "cd $TMPDIR; ln -s $(command -v sluice) etcd; serve ./etcd --data-dir d $LISTEN"
	oneMember    = "cd $TMPDIR; serve sluice --data-dir d $LISTEN"
	useFree      = "; export ETCDCTL_ENDPOINTS=$FREE ETCDCTL_COMMAND_TIMEOUT=1m; "
	// overwrite is followed by the number of times to put half a megabyte. smaller compares the file with megabytes.
	overwrite = "smaller() { (($(metric etcd_mvcc_db_total_size_in_bytes) < $1 * 1000000)); }; " +
		"printf %520000s v >value; puts() { for _ in $(seq $1); do await etcdctl put k <value; done; }; puts "
	// lostKey leaves a deleted Secret whose encryption key no live one uses.
	lostKey = "etcdctl put /registry/namespaces/kube-system '{\"apiVersion\":\"v1\"}'; " +
		"etcdctl put /registry/secrets/a/a k8s:enc:aescbc:v1:key1:x; " +
		"etcdctl put /registry/secrets/b/b k8s:enc:aescbc:v1:key2:x; etcdctl del /registry/secrets/a/a; "
)

// upgradeScripts are uses that an upgrade has broken before.
var upgradeScripts = []script{
	{in: idle, match: "user name not found|refusing to send", want: "1 [user name not found]",
		run: "serve sluice grpc-proxy start --endpoints http://$URL --insecure-skip-tls-verify --listen-addr $FREE" +
			useFree + "etcdctl user passwd nobody --interactive=false <<<secret 2>&1"},
	{in: empty, want: "1", long: true,
		run: oneMember + " --bcrypt-cost 4" + useFree + "etcdctl user add root:p; etcdctl auth enable; " +
			"sluice usage --endpoints http://$FREE --insecure-skip-tls-verify --user root:p --timeout 1m"},

	{in: empty, match: `"unreachable"`, want: `1 ["unreachable"]`, long: true,
		run: threeMembers + "kill -STOP ${pids[3]}; " +
			`named() { sluice status --endpoints 127.0.0.1:5011 -o json | grep -q 'kind": "unreachable'; }; ` +
			"TIMEOUT=120 await named; timeout $TIMEOUT sluice status --timeout 1h -o json >$TMPDIR/out.json; " +
			"status=$?; grep -o 'kind.*' $TMPDIR/out.json; exit $status"},
	{in: stopped, want: "0", long: true,
		run: "export ETCD_ARCHIVE_URL=$TMPDIR/a; mkdir $TMPDIR/a; member 1; member 2; " +
			"member 3 --quota-backend-bytes 4000000000 --election-timeout 2000 --archive-keep 200h; formed; " +
			"seen() { sluice status --endpoint 127.0.0.1:5011 -o json >$TMPDIR/out.json; " +
			`(($(grep -c '"reach": "live"' $TMPDIR/out.json) >= 3)); }; ` +
			"TIMEOUT=120 await seen && await sluice status --endpoint 127.0.0.1:5011"},
	{in: stopped, match: "differ in max-learners", want: "1 [differ in max-learners]", long: true,
		run: "member 1; member 2; member 3 --max-learners 2; formed; cd $TMPDIR; " +
			"named() { sluice status >out; echo $? >status; grep differ out; }; await named; exit $(<status)"},
	{in: killed, match: "rescued", want: "0 [rescued]", long: true,
		run: threeMembers + "export ETCDCTL_ENDPOINTS=127.0.0.1:5011; await etcdctl put k rescued; " +
			"kill -9 ${pids[2]} ${pids[3]}; kill ${pids[1]}; wait; pids=(); member 1; " +
			"await etcdctl get k --consistency s && etcdctl snapshot save $TMPDIR/s"},

	{in: empty, want: "1", run: namedEtcd + "; test -S d/admin.sock", long: true},
	{in: empty, want: "0", run: "export ETCD_ADMIN_SOCKET_LINK=true; " + namedEtcd + "; test -S d/admin.sock", long: true},
	{in: empty, want: "0", run: namedEtcd + "; sluice tune --data-dir d --timeout 1m mailbox-watch=5", long: true},

	{in: empty, want: "3", long: true,
		run: oneMember + useFree + lostKey + "sluice revert --prefix /registry/secrets/a/ --to-revision 3 --apply"},
	{in: empty, match: "first", want: "0 [first]", long: true,
		run: oneMember + " --auto-compaction-mode quota" + useFree +
			"etcdctl put k first; etcdctl put k second; etcdctl defrag; etcdctl get k --rev 2"},
	{in: idle, run: "sluice tune flight-bytes=1MiB && sluice tune flight-bytes=512KiB", want: "0"},

	// A member that cannot rejoin while the others serve, with etcdctl's default timeouts.
	{in: killed, match: "refused|5013, |Snapshot saved|Finished", long: true,
		want: "0 [5013,  Finished Snapshot saved refused]",
		run: "for n in 1 2 3; do " +
			"member $n --bcrypt-cost 4 --listen-peer-urls http://127.0.0.1:502$n,http://127.0.0.1:503$n; done; formed; " +
			"etcdctl user add root:p --command-timeout 1m; etcdctl auth enable --command-timeout 1m; " +
			"export ETCDCTL_USER=root:p; formed; strand; " +
			"refused() { etcdctl get k --consistency s --command-timeout 2s 2>&1 | grep 'not reached a quorum'; }; " +
			"await refused >&2 && echo refused; TIMEOUT=120; " +
			"await etcdctl endpoint status && await etcdctl snapshot save $TMPDIR/s && await etcdctl defrag"},

	// Compaction, defragmentation and a backup under writes, with etcdctl's default timeouts.
	{in: empty, want: "0", long: true,
		run: oneMember + "; export ETCDCTL_ENDPOINTS=$FREE; " + overwrite + "24; " +
			"sluice bench --endpoints $FREE --workload put --keys 16 --size 8 --rate 200 --ops 30000 >&2 & " +
			"trap 'kill -9 $(jobs -p); wait' EXIT; await etcdctl get k --rev 100 >&2; revision=60; " +
			"until etcdctl compact --physical $((revision++)); do ((SECONDS < TIMEOUT)) || exit; done; " +
			"! smaller 12 && await etcdctl defrag && await smaller 8 && etcdctl snapshot save s"},

	// Quota mode shrinks a file near the quota.
	{in: empty, want: "0", long: true,
		run: oneMember + " --auto-compaction-mode quota --auto-compaction-retention 1h --quota-backend-bytes 24000000" +
			useFree + overwrite + "16; while smaller 20; do etcdctl put k <value || break; done; " +
			"await etcdctl compact --physical 17; SECONDS=0; await smaller 19"},

	// On a slow disk, writes wait to share a sync, unless that is turned off.
	{in: empty, match: "open|closed", want: "0 [closed open]", long: true,
		run: "cd $TMPDIR; serve slowly 10ms sluice --data-dir d $LISTEN; " +
			"await gate batch-persist-linger closed --clients 16 --ops 320 && " +
			"sluice tune --data-dir d --timeout 1m batch-persist-linger=0s >&2 && " +
			"gate batch-persist-linger open --clients 16 --ops 320"},

	// A chosen flight-bytes is a fixed limit, and the default grows with the latency.
	{in: empty, match: "open|closed", want: "0 [closed open]", long: true,
		run: "cd $TMPDIR; serve slowly 60ms sluice --data-dir d --flight-bytes 513KiB $LISTEN; " +
			"burst() { load --clients 4 --ops 40; gate flight-bytes $1 --clients 16 --ops 48 --size 100000; }; " +
			"TIMEOUT=120 await burst closed && sluice tune --data-dir d --timeout 1m flight-bytes=512KiB >&2 && " +
			"await burst open"},

	// An election succeeds although each sync takes several election timeouts.
	{in: killed, match: "OK", want: "0 [OK]", long: true,
		run: "for n in 1 2; do UNDER='slowly 250ms' member $n --unsafe-no-fsync=false " +
			"--election-timeout 100 --heartbeat-interval 20; done; await etcdctl --endpoints 127.0.0.1:5011 put k v"},

	// A retention that all members share prunes the archive. Differing ones are in tests/archive.
	{in: stopped, want: "0 +new{k=second}", long: true,
		run: "a=$TMPDIR/a; mkdir $a; serve sluice --data-dir $TMPDIR/d $LISTEN --archive-url $a --archive-keep 1h" +
			useFree + "restores() { rm -rf new; sluice restore $a --to-revision $1 --data-dir new; }; " +
			"await sluice archive list $a; etcdctl put k first; await restores 2 || exit; etcdctl put k second; " +
			"await sluice archive base --data-dir $TMPDIR/d; restores 2 || exit; sleep 2; kill $!; wait; " +
			"unset ETCDCTL_ENDPOINTS; serve sluice --data-dir $TMPDIR/d $LISTEN --archive-url $a --archive-keep 1ms; " +
			"pruned() { ! restores 2; }; await pruned && restores 3"},

	// The JSON gateway needs the descriptors of locks and elections, which are not in protobuf's global registry.
	{in: empty, match: `"key":"bG9j|"name":"dm90ZQ=="`, want: `0 ["key":"bG9j "name":"dm90ZQ=="]`, long: true,
		run: oneMember + `; curl -sf $FREE/v3/lock/lock -d '{"name":"bG9jaw=="}' && ` +
			`curl -sf $FREE/v3/election/campaign -d '{"name":"dm90ZQ=="}'`},
}
