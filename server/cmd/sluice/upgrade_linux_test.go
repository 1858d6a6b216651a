package main

const (
	threeMembers = "member 1; member 2; member 3; formed; "
	namedEtcd    = "cd $TMPDIR; ln -s $(command -v sluice) etcd; serve ./etcd --data-dir d $LISTEN"
	oneMember    = "cd $TMPDIR; serve sluice --data-dir d $LISTEN"
	useFree      = "; export ETCDCTL_ENDPOINTS=$FREE ETCDCTL_COMMAND_TIMEOUT=1m; "
	// lostKey leaves a deleted Secret whose encryption key no live one uses.
	lostKey = "etcdctl put /registry/namespaces/kube-system '{\"apiVersion\":\"v1\"}'; " +
		"etcdctl put /registry/secrets/a/a k8s:enc:aescbc:v1:key1:x; " +
		"etcdctl put /registry/secrets/b/b k8s:enc:aescbc:v1:key2:x; etcdctl del /registry/secrets/a/a; "
)

// upgradeScripts are uses that the changelog of 0.5.0 warns about. Those of ./default.etcd, of an endpoint in
// another cluster and of an idle archive are with their commands.
var upgradeScripts = []script{
	{in: idle, match: "user name not found|refusing to send", want: "1 [user name not found]",
		run: "serve sluice grpc-proxy start --endpoints http://$URL --insecure-skip-tls-verify --listen-addr $FREE" +
			useFree + "etcdctl user passwd nobody --interactive=false <<<secret 2>&1",
		except: []difference{{"0.5.0", `1 \[refusing to send\]`, "it refused what etcd's proxy forwards"}}},
	{in: empty, since: "0.4.0", want: "1", long: true,
		run: oneMember + " --bcrypt-cost 4" + useFree + "etcdctl user add root:p; etcdctl auth enable; " +
			"sluice usage --endpoints http://$FREE --insecure-skip-tls-verify --user root:p --timeout 1m",
		except: []difference{{"0.4.0", "0", "it sent a password without the TLS that was asked for"}}},

	{in: empty, since: "0.4.0", match: `"unreachable"`, want: `1 ["unreachable"]`, long: true,
		run: threeMembers + "kill -STOP ${pids[3]}; " +
			`named() { sluice status --endpoints 127.0.0.1:5011 -o json | grep -q 'kind": "unreachable'; }; ` +
			"PATIENCE=120 await named; timeout $PATIENCE sluice status --timeout 1h -o json >$TMPDIR/out.json; " +
			"status=$?; grep -o 'kind.*' $TMPDIR/out.json; exit $status",
		except: []difference{{"0.5.0", "124", "it waited for the paused member until its timeout"}}},
	{in: stopped, since: "0.3.0", want: "0", long: true,
		run: "export ETCD_ARCHIVE_URL=$TMPDIR/a; mkdir $TMPDIR/a; member 1; member 2; " +
			"member 3 --quota-backend-bytes 4000000000 --election-timeout 2000 --archive-keep 200h; formed; " +
			"seen() { sluice status --endpoint 127.0.0.1:5011 -o json >$TMPDIR/out.json; " +
			`(($(grep -c '"reach": "live"' $TMPDIR/out.json) >= 3)); }; ` +
			"PATIENCE=120 await seen && await sluice status --endpoint 127.0.0.1:5011",
		except: []difference{{"0.5.0", "1", "it failed during a rolling change"}}},
	{in: stopped, since: "0.4.0", match: "differ in max-learners", want: "1 [differ in max-learners]", long: true,
		run: "member 1; member 2; member 3 --max-learners 2; formed; cd $TMPDIR; " +
			"named() { sluice status >out; echo $? >status; grep differ out; }; await named; exit $(<status)"},
	{in: killed, since: "0.4.0", match: "rescued", want: "0 [rescued]", long: true,
		run: threeMembers + "export ETCDCTL_ENDPOINTS=127.0.0.1:5011; await etcdctl put k rescued; " +
			"kill -9 ${pids[2]} ${pids[3]}; kill ${pids[1]}; wait; pids=(); member 1; " +
			"await etcdctl get k --consistency s && etcdctl snapshot save $TMPDIR/s"},

	{in: empty, want: "1", run: namedEtcd + "; test -S d/admin.sock", long: true,
		except: []difference{{"0.1.0 0.2.0 0.3.0 0.4.0", "0", "installers of etcd fail on that file"}}},
	{in: empty, want: "0", run: "export ETCD_ADMIN_SOCKET_LINK=true; " + namedEtcd + "; test -S d/admin.sock", long: true},
	{in: empty, want: "0", run: namedEtcd + "; sluice tune --data-dir d --timeout 1m mailbox-watch=5", long: true},

	{in: empty, since: "0.4.0", want: "3", long: true,
		run:    oneMember + useFree + lostKey + "sluice revert --prefix /registry/secrets/a/ --to-revision 3 --apply",
		except: []difference{{"0.4.0", "0", "it wrote an object that keeps the API server from starting"}}},
	{in: empty, since: "0.4.0", match: "first", want: "0 [first]", long: true,
		run: oneMember + " --auto-compaction-mode quota" + useFree +
			"etcdctl put k first; etcdctl put k second; etcdctl defrag; etcdctl get k --rev 2"},
	{in: idle, run: "sluice tune flight-bytes=1MiB && sluice tune flight-bytes=512KiB", want: "0"},
}
