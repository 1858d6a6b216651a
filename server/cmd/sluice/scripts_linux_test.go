package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/server/cli"
)

// script is a command line and what it does.
type script struct {
	in     state
	run    string     // for bash, after testdata/prelude.sh
	match  string     // a regular expression that selects the output that counts
	want   string     // the exit status, the selected output and every change of keys, settings and files
	prints resultType // if the keys of its JSON output vary between runs
	long   bool       // only in the long form
}

const (
	restored    = "0 +new{/a/b/2=two /c=3}"
	restoredAt  = "0 +new{/a/1=one /a/b/2=two}"
	names       = `\b(m1|other)\b`
	keys        = `/(a/1|a/b/2|c|other)\b`
	encodedKeys = `"L2[\w=]+"` // in base64
)

// scripts run in order. Those that change the member's keys or state come last.
func scripts() []script {
	return slices.Concat(memberScripts, tuneScripts, readingScripts, fileScripts, archiveScripts, wrongScripts,
		serverScripts, benchScripts, upgradeScripts, revertScripts, restartScripts)
}

var memberScripts = []script{
	{in: everywhere, run: "sluice --version", match: "etcd Version: 3.7", want: "0 [etcd Version: 3.7]"},
	{in: everywhere, run: "sluice version", match: "etcd Version: 3.7", want: "0 [etcd Version: 3.7]"},
	{in: everywhere, run: "sluice help tune", match: "Usage: sluice tune",
		want: "0 [Usage: sluice tune]"},
	{in: everywhere, run: "sluice completion zsh", match: "#compdef", want: "0 [#compdef]"},
	{in: everywhere, run: "sluice --check-config --data-dir default.etcd", want: "0"},
	{in: empty, run: "sluice --check-config --archive-url new/backups/prod", want: "0"},
	{in: idle, run: "sluice --data-dir default.etcd $LISTEN & sleep 1; kill $!; wait $!", want: "143", long: true},
	{in: empty, run: "serve sluice $LISTEN; etcdctl --endpoints $FREE put k v", want: "0 +default.etcd{k=v}"},
	{in: empty, want: "0 +new", long: true,
		run: "serve sluice --data-dir $TMPDIR/d $LISTEN --archive-url new/backups/prod; " +
			"await sluice archive list new/backups/prod"},
	{in: empty, want: "0 +volume", long: true,
		run: "mkdir volume; serve sluice --data-dir $TMPDIR/d $LISTEN --archive-url volume/prod; " +
			"await sluice archive list volume/prod"},
	// The files are as 0.3.0 and 0.4.0 store them.
	{in: empty, match: `\b77\b`, want: "0 [77]", long: true,
		run: `cd $TMPDIR; mkdir d; printf '{\n  "mailbox-watch": "77"\n}\n' >d/sluice-settings.json; ` +
			"serve sluice --data-dir d $LISTEN; sluice tune --data-dir d mailbox-watch"},
	{in: empty, match: `\b77\b`, want: "0 [77]", long: true,
		run: "cd $TMPDIR; (serve sluice --data-dir d $LISTEN); " +
			`printf '{\n  "mailbox-watch": "77"\n}\n' >d/member/sluice-settings.json; ` +
			"serve sluice --data-dir d $LISTEN; sluice tune --data-dir d mailbox-watch"},
}

var tuneScripts = []script{
	{in: idle, run: "sluice tune -o json", want: "0"},
	{in: idle, run: "sluice tune mailbox-watch=5", want: "0 +m1:mailbox-watch=5"},
	{in: idle, run: "ETCDCTL_ENDPOINTS=$OTHER sluice tune mailbox-watch=6", want: "2"},
	{in: idle, run: "sluice tune --data-dir default.etcd --timeout 1m -o json mailbox-watch=7",
		want: "0 +m1:mailbox-watch=7"},
	{in: idle, run: "sluice tune --endpoints $URL -w json mailbox-watch=8",
		want: "0 +m1:mailbox-watch=8"},
	{in: idle, run: "sluice tune --endpoint $URL -o json --cluster --save mailbox-watch=9",
		want: "0 +default.etcd/member/sluice-settings.json +m1:mailbox-watch=9"},
	{in: idle, run: "sluice tune --forget mailbox-watch",
		want: "0 -default.etcd/member/sluice-settings.json"},
	{in: idle, run: "sluice tune --endpoint=$URL --advise", match: "Advice", want: "0 [Advice]"},
	{in: down, run: "sluice tune mailbox-watch=10", want: "1"},
	{in: down, run: "ETCDCTL_ENDPOINTS=$OTHER sluice tune mailbox-watch=11", want: "1"},
	{in: down, run: "ETCD_DATA_DIR=default.etcd sluice tune mailbox-watch=12", want: "1"},
	{in: down, run: "sluice tune --endpoint $URL mailbox-watch=13", want: "1"},
	{in: empty, run: "sluice tune mailbox-watch=14",
		want: "0 +other:mailbox-watch=14"},
	{in: empty, run: "sluice tune --data-dir . mailbox-watch=15", want: "1"},
	{in: empty, run: "mkdir default.etcd; sluice tune mailbox-watch=16", want: "1 +default.etcd"},
	{in: empty, run: "ln -s unmounted default.etcd; sluice tune mailbox-watch=17", want: "1 +default.etcd"},
}

var readingScripts = []script{
	{in: idle, run: "await sluice status", match: names, want: "0 [m1]"},
	{in: idle, run: "await sluice status --endpoints $URL,$URL --timeout 1m -o json", want: "0",
		prints: statusResult},
	{in: idle, run: "sluice status --endpoints $URL,$OTHER", match: defaultAddress,
		want: "1 [" + defaultAddress + "]"},
	{in: down, run: "sluice status", match: names, want: "1"},
	{in: down, run: "ETCDCTL_ENDPOINTS=$OTHER sluice status", match: names, want: "1"},
	{in: down, run: "sluice status --endpoint $URL -o json", want: "1"},
	{in: empty, run: "await sluice status", match: names, want: "0 [other]", long: true},

	{in: idle, run: "await sluice status --compare", match: `no second voter`, want: "0 [no second voter]"},
	{in: idle, run: "sluice top --endpoint $URL -o json", want: "0"},
	{in: down, run: "sluice top", want: "1"},
	{in: empty, run: "sluice top", want: "0"},

	{in: idle, run: "sluice usage --endpoint $URL -o json --prefix /a/ --depth 3 --limit 2",
		match: `"keys": \d+`, want: `0 ["keys": 0 "keys": 1]`},
	{in: idle | down, run: "sluice usage backup.db -o json --depth 1", match: `"keys": 2`,
		want: `0 ["keys": 2]`},
	{in: down, run: "sluice usage", want: "1"},
	{in: empty, run: "sluice usage", want: "0"},
	{in: empty, run: "sluice usage backup.db", want: "1"},

	{in: idle, run: "sluice history /a/1 --endpoint $URL", match: "create|delete",
		want: "0 [create delete]"},
	{in: idle, run: "sluice history --prefix / --from-revision 4 -o json", match: encodedKeys,
		want: `0 ["L2EvMQ==" "L2M="]`},
	{in: idle | down, run: "sluice history --prefix /a/ --only-deleted --from archive -o json",
		match: encodedKeys, want: `0 ["L2EvMQ=="]`},
	{in: down, run: "sluice history --prefix /", match: keys, want: "1"},
	{in: empty, run: "sluice history --prefix /", match: keys, want: "0 [/other]"},
}

var fileScripts = []script{
	{in: idle, run: "sluice doctor --data-dir default.etcd", want: "2"},
	{in: down, run: "sluice doctor --data-dir default.etcd --wal-dir default.etcd/member/wal",
		want: "0"},
	{in: down, run: "ETCD_DATA_DIR=default.etcd sluice doctor -w json", want: "0"},
	{in: empty, run: "sluice doctor --data-dir .", want: "2"},

	{in: idle | down, run: "sluice restore backup.db --data-dir new --name m --bump-revision 100",
		match: `revision is now \d+`, want: "0 [revision is now 105] +new{/a/b/2=two /c=3}"},
	{in: idle | down, run: "sluice restore backup.db", want: "1"}, // default.etcd has data
	{in: empty, run: "sluice restore backup.db --data-dir new", want: "1"},
}

var archiveScripts = []script{
	{in: idle | down, run: "sluice archive list archive", want: "0"},
	{in: idle | down, run: "sluice archive verify archive", match: " to 5,", want: "0 [ to 5,]"},
	{in: idle, run: "sluice archive list archive -w json", want: "0"},
	{in: idle, run: "sluice archive verify archive --max-age 1h -w json", want: "0"},
	{in: empty, run: "sluice archive list .", want: "1"},
	{in: empty, run: "sluice archive verify .", want: "1"},

	{in: idle | down, run: "sluice restore archive --data-dir new", want: restored},
	{in: idle | down, run: "sluice restore archive --data-dir new --to-revision 3", want: restoredAt},
	{in: idle | stopped, run: "sluice restore archive --data-dir new --to-time $QUIET", want: restored, long: true},
	{in: idle, run: "sluice revert --prefix / --from archive --to-time $QUIET", want: "0"},
	{in: empty, run: "sluice restore . --data-dir new", want: "1"},

	{in: idle, run: "sluice archive base -w json", want: "0", long: true},
	{in: down, run: "sluice archive base 2>&1", match: "no member is running",
		want: "1 [no member is running]"},
	{in: empty, run: "sluice archive base", want: "1"}, // the other cluster has no archive
}

var wrongScripts = []script{
	{in: wrong, run: "sluice --wrong", want: "2"},
	{in: wrong, run: "sluice wrong", want: "1"},
	{in: wrong, run: "sluice --log-level warn.", want: "2"},
	{in: wrong, run: "sluice --check-config --election-timeout 1", want: "1"},
	{in: wrong, run: "sluice --check-config --log-level warn. 2>&1", match: "panic:", want: "2"},
	{in: wrong, run: "sluice help wrong", want: "1"},
	{in: wrong, run: "sluice version --wrong", want: "0"},
	{in: wrong, run: "sluice completion wrong", want: "2"},
	{in: wrong, run: "sluice tune --wrong", want: "2"},
	{in: wrong, run: "sluice tune mailbox-watch=3 wrong=1", want: "1"},
	{in: wrong, run: "sluice tune --endpoint $URL --cacert missing", want: "2"},
	{in: wrong, run: "sluice status wrong", want: "2"},
	{in: wrong, run: "sluice top --by wrong", want: "2"},
	{in: wrong, run: "sluice usage --depth wrong", want: "2"},
	{in: wrong, run: "sluice history", want: "2"},
	{in: wrong, run: "sluice revert --prefix '' --to-revision 1 --apply", want: "2"},
	{in: wrong, run: "sluice revert --prefix / --to-revision 99 --apply", want: "1"},
	{in: wrong, run: "sluice doctor", want: "2"},
	{in: wrong, run: "sluice restore backup.db --data-dir ''", want: "2"},
	{in: wrong, run: "sluice restore archive --data-dir new --to-revision 99", want: "1"},
	{in: wrong, run: "sluice archive wrong", want: "2"},
	{in: wrong, run: "sluice archive list", want: "2"},
	{in: wrong, run: "sluice archive verify archive --wrong", want: "2"},
	{in: wrong, run: "sluice archive base archive", want: "2"},
	{in: wrong, run: "sluice gateway start --wrong", want: "1"},
	{in: wrong, run: "sluice grpc-proxy start --wrong", want: "1"},
	wrongBench("local"), wrongBench("bench"), wrongBench("bench stages"), wrongBench("bench sweep"),
	wrongBench("bench local"), wrongBench("bench record"),
}

func wrongBench(command string) script {
	return script{in: wrong, run: "sluice " + command + " --wrong", want: "2"}
}

const (
	readThrough = " --listen-addr $FREE; etcdctl --endpoints $FREE get / --prefix"
	// failThrough shows that a server keeps running without its cluster, and finds no other.
	failThrough = " --listen-addr $FREE & await listens; etcdctl --endpoints $FREE --command-timeout 300ms " +
		"--dial-timeout 300ms get / --prefix || kill $!"
	local = " --members 1 --port ${FREE#*:} --dir $TMPDIR/d; etcdctl --endpoints $FREE put k v"
)

var serverScripts = []script{
	{in: idle, run: "serve sluice gateway start --endpoints $URL" + readThrough, match: keys, want: "0 [/a/b/2 /c]"},
	{in: stopped, run: "sluice gateway start --endpoints $URL" + failThrough, match: keys, want: "0", long: true},
	{in: empty, run: "serve sluice gateway start" + readThrough, match: keys, want: "0 [/other]"},
	{in: idle, run: "serve sluice grpc-proxy start --endpoints $URL" + readThrough, match: keys, want: "0 [/a/b/2 /c]"},
	{in: stopped, run: "sluice grpc-proxy start --endpoints $URL" + failThrough, match: keys, want: "0", long: true},
	{in: empty, run: "serve sluice grpc-proxy start" + readThrough, match: keys, want: "0 [/other]"},
	{in: idle | stopped | empty, run: "serve sluice local" + local, want: "0", long: true},
	{in: idle | stopped | empty, run: "serve sluice bench local" + local, want: "0", long: true},
}

const results = " --ops 64 --json $TMPDIR/r >&2 && cat $TMPDIR/r"

var benchScripts = []script{
	{in: idle, want: "0 +traffic.rec",
		run: "while etcdctl --endpoints $URL get /c; do :; done >/dev/null & " +
			"sluice bench record --endpoints $URL --duration 2s --out traffic.rec; kill $!"},
	{in: down, run: "sluice bench record --endpoints $URL --out traffic.rec", want: "1"},
	{in: empty, run: "sluice bench record --out traffic.rec", want: "2"},
	{in: idle, run: "sluice bench --endpoints $URL --workload put" + results, want: "0", long: true,
		prints: stagesResult},
	{in: idle, want: "0", prints: sweepResult,
		run: "sluice bench sweep --endpoints $URL --rounds 1 --vary batch-apply=1" + results},
	{in: stopped, run: "sluice bench --endpoints $URL --dial-timeout 300ms", want: "1", long: true},
	{in: stopped, want: "1", long: true,
		run: "sluice bench sweep --endpoints $URL --dial-timeout 300ms --vary batch-apply=1"},
	{in: empty, run: "ETCDCTL_ENDPOINTS=$OTHER sluice bench stages --keys 64" + results, want: "0",
		prints: stagesResult, long: true},
	{in: empty, want: "0", long: true, prints: sweepResult,
		run: "sluice bench sweep --keys 64 --rounds 1 --workload watch --vary batch-apply=1" + results},
}

var revertScripts = []script{
	{in: idle, run: "sluice revert --prefix /a/ --to-revision 2 --endpoint $URL -o json",
		match: encodedKeys, want: `0 ["L2EvMQ==" "L2EvYi8y"]`},
	{in: idle, run: "sluice revert --prefix /a/ --to-revision 2 --apply -o json",
		want: "0 +m1:/a/1=one -m1:/a/b/2"},
	{in: idle, run: "sluice revert --prefix /a/ --to-revision 1 --unchanged-since 2 --apply",
		want: "3"},
	{in: idle, run: "sluice revert --prefix / --from backup.db --only-deleted --apply",
		want: "0 +m1:/a/b/2=two"},
	{in: idle, run: "sluice revert --exact-key /c --from archive --to-revision 3 --apply",
		want: "0 -m1:/c"},
	{in: down, run: "sluice revert --prefix /a/ --from backup.db --apply", want: "1"},
	{in: empty, run: "sluice revert --prefix / --to-revision 1 --apply", want: "0 -other:/other"},
}

var restartScripts = []script{
	{in: down, run: "serve sluice $LISTEN; etcdctl --endpoints $FREE get / --prefix", match: keys,
		want: "0 [/a/b/2 /c]", long: true},
}

func TestScriptsCoverEveryCommandInEveryState(t *testing.T) {
	commands := []string{"-", "help"} // a member starts with a flag
	for _, c := range cli.Root(extra...).Commands() {
		if !c.HasSubCommands() {
			commands = append(commands, c.Name())
		}
		for _, sub := range c.Commands() {
			commands = append(commands, c.Name()+" "+sub.Name())
		}
	}
	for _, command := range commands {
		var covered state
		used := regexp.MustCompile(`sluice ` + command + `( |$|-)`)
		for _, s := range scripts() {
			if used.MatchString(strings.ReplaceAll(s.run, "sluice bench -", "sluice bench stages -")) {
				covered |= s.in
			}
		}
		for name, states := range map[string]state{"idle": idle, "down": down, "empty": empty, "wrong": wrong} {
			if covered&states == 0 {
				t.Errorf("no script runs sluice %s in the state %s", command, name)
			}
		}
	}
}
