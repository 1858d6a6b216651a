package config

import (
	"encoding/json"
	"strconv"
	"strings"

	"sluice/runtime/settings"
)

// valuesFor returns values of a setting: first two valid ones, then other spellings, boundaries and mistakes.
func valuesFor(s settings.Spec) []string {
	if values, ok := map[string][]string{
		"heartbeat-interval": {"50", "200", "201", "0", "0x20", "010", "2s", "-1", "18446744073709551615"},
		"election-timeout":   {"500", "50000", "50001", "499", "1_000", "1e3", "2s"},
		"log-level":          {"debug", "warn", "WARN", "Info", "warning", "dpanic", "fatal", "trace", "info\r"},
		"log-outputs":        {"stderr", "a.log", "stdout,stderr", "stderr,stderr", "default,stderr", "/dev/null"},
		"tls-min-version":    {"TLS1.2", "TLS1.3", "tls1.3", "TLS1.1"},
		"tls-max-version":    {"TLS1.2", "TLS1.3", "tls1.3", "1.3"},
		"initial-cluster": {
			"a=http://a:1", "b=http://b:1,a=HTTP://[::01]:1", "a=http://a:1, b=http://b:1,", "a",
			"default=http://localhost:2380",
		},
		"feature-gates": {
			"CompactHashCheck=true", "AllAlpha=1", "AllBeta=F,FastLeaseKeepAlive=t", " LeaseCheckpoint = TRUE ,",
			"AllAlpha=true,PriorityRequest=false", "compacthashcheck=true", "CompactHashCheck", ",",
		},
	}[s.Name]; ok {
		return values
	}
	switch {
	case s.Choices != nil:
		first, last := s.Choices[0], s.Choices[len(s.Choices)-1]
		return append([]string{first, last, strings.ToUpper(first), first + "," + last, "other"}, s.Choices[1:]...)
	case s.Type == settings.Bool:
		return []string{"true", "false", "T", "0", "FALSE", "yes", "off"}
	case s.Type == settings.Duration:
		return []string{"7s", "1h30m", "0", "-1s", "1.5ms", "7000000000", "7e9", "+1µs", "2562047h"}
	case s.Type.Numeric():
		return []string{"7", "20", "0", "-1", "+5", "010", "0x1F", "1_000", "1e3", "1MiB", "7\r", "4294967296",
			"9223372036854775807", "18446744073709551615"}
	case s.Type == settings.URLList || s.Type == settings.OriginList:
		return []string{"http://127.0.0.1:1", "https://[::1]:2", "http://127.0.0.2:2, http://127.0.0.1:1",
			"HTTP://[0:0::01]:02", "http://127.0.0.1:1,http://127.0.0.1:1", "http://0.0.0.0:1", "http://localhost:2380",
			"http://localhost:2379", "http://a.example:1", "http://:1", "unix://a:1", "unixs:///run/a", "unix:a",
			"http://u:p@127.0.0.1:1", "http://127.0.0.1:1?a=b", "http://127.0.0.1:1\r", "*", "http://127.0.0.1:1/",
			"http://[127.0.0.1]:1"}
	case s.Type == settings.TextList || s.Type == settings.TextSet:
		return []string{"a", "b", "b,a,b", "a, b", "a,", "*"}
	}
	return []string{"a", "b", " a b\r", "007", "1.10", "true", "é=,#"}
}

// companions are the settings without which etcd rejects another one.
var companions = map[string]struct{ flag, file string }{
	"listen-client-urls":  {"--advertise-client-urls=http://a:1", ""},
	"discovery-token":     {"--discovery-endpoints=a:1", "\n  client: {endpoints: ['a:1']}"},
	"discovery-endpoints": {"--discovery-token=t", "\n  token: t"},
	"enable-log-rotation": {"--log-outputs=a.log", "\nlog-outputs: [a.log]"},
}

// inputsFor gives a setting in every source: empty, repeated and in several spellings.
func inputsFor(name string) (inputs []parserInput) {
	s, known := settings.Lookup(name)
	if !known {
		s = settings.Spec{Name: name, Type: settings.Bool} // obsolete in etcd, or missing from the table
	}
	values, with := valuesFor(s), companions[name]
	a, b, flag := values[0], values[1], "--"+name
	args := func(args ...string) {
		inputs = append(inputs, parserInput{Args: append(strings.Fields(with.flag), args...)})
	}
	variable := func(pair string) {
		inputs = append(inputs, parserInput{Args: strings.Fields(with.flag), Env: []string{pair}})
	}
	file := func(text string) { inputs = append(inputs, fileInput(text+with.file)) }
	key := name
	if keys := s.Keys(); len(keys) > 0 {
		key = keys[0]
	}
	if !s.FileOnly && !strings.Contains(name, ".") {
		for _, value := range append(values, "") {
			args(flag + "=" + value)
			variable(EnvName(name) + "=" + value)
		}
		args(flag, a)
		args(flag)
		args("-" + name + "=" + b)
		args(flag+"="+a, flag+"="+b)
		args(flag+"="+b, flag+"="+a, flag+"="+a)
		args(flag+"="+b, flag+"=")
		variable(strings.ToLower(EnvName(name)) + "=" + b)
	}
	for _, value := range values {
		if strings.Contains(value, "\r") || !s.Type.Numeric() && s.Type != settings.Bool {
			file(fileWith(key, strconv.Quote(value)))
		}
		file(fileWith(key, value))
	}
	if s.Type == settings.Duration { // etcd's file has only nanoseconds
		a, b = "7000000000", "8000000000"
	}
	if s.Type == settings.TextList || s.Type == settings.TextSet && name != "host-whitelist" {
		list, _ := json.Marshal([]string{b, a, b})
		a, b = "["+a+"]", string(list)
		file(fileWith(key, "['']"))
	}
	for _, value := range []string{"", "~", "''", "[]", b} {
		file(fileWith(key, value))
	}
	file(fileWith(key, a) + fileWith(key, b))
	file(fileWith(key, b) + fileWith(key, ""))
	file(fileWith(strings.ToUpper(key), b))
	file(fileWith(key, a) + fileWith(strings.ToUpper(key), b))
	file(fileWith(strings.ReplaceAll(key, "-", "_"), b))
	file(fileWith(name, b)) // the flag's name, which is not always the key
	return inputs
}

// combinations are inputs in which settings affect each other, and whole files as people save them.
func combinations() (inputs []parserInput) {
	for _, args := range []string{
		"", "--name=a", "--name=", "--name=a --initial-cluster=",
		"--name=a --initial-advertise-peer-urls=http://b:1,http://a:1",
		"--name=a --listen-peer-urls=http://0.0.0.0:1",
		"--name=a --listen-peer-urls=http://0.0.0.0:1 --initial-cluster=default=http://localhost:2380",
		"--name=a --listen-peer-urls=http://0.0.0.0:1 --initial-cluster=a=http://localhost:2380",
		"--listen-client-urls=http://0.0.0.0:1 --advertise-client-urls=",
		"--discovery-srv=a --initial-cluster=", "--discovery-srv=a --initial-cluster=default=http://localhost:2380",
		"--name=a --discovery-srv=a", "--discovery-token=t --discovery-endpoints=a:1 --initial-cluster=",
		"--enable-log-rotation --log-outputs=stderr,stdout", "--enable-log-rotation --log-outputs=stderr,a.log",
		"--enable-log-rotation --log-outputs=a.log --log-rotation-config-json=null",
		`--enable-log-rotation --log-outputs=a.log --log-rotation-config-json={"filename":"b","MaxSize":1}`,
		"--log-rotation-config-json=x", "--cors=http://a:1 --cors=*", "--tls-min-version= --tls-max-version=TLS1.2",
		"--enable-distributed-tracing --distributed-tracing-sampling-rate=1000000", "--name=a --",
	} {
		inputs = append(inputs, parserInput{Args: strings.Fields(args)})
	}
	for _, text := range []string{
		"\n", "{}", "---\n", "\ufeffname: a\r\nmax-wals: 7\r\n", "name: a\rmax-wals: 7\r",
		"\xff\xfen\x00a\x00m\x00e\x00:\x00 \x00a\x00",
		"name: a\n---\nname: b", "name: a\n---\n[", "name: a\n...\nx",
		`{"name": "a", "socket-options": {"reuse-port": true}}`,
		"x: &x {name: a}\n<<: *x", "name: >\n  a\n", "1: a\ntrue: b\nname: a", "x: {1.5: a}\nname: a",
		"x: &x {cert-file: a}\npeer-transport-security: *x\nclient-transport-security: {<<: *x, key-file: b}",
		"client-transport-security:\nsocket-options:\ndiscovery-config:", "peer-transport-security: {}",
		"client-transport-security: {cert-file: a}\nclient-transport-security: {key-file: b}",
		"name: a\ndiscovery-srv: a\ninitial-cluster: default=http://localhost:2380",
		"name: a\ndiscovery-srv: a\ninitial-cluster: ''", "name: a\ninitial-cluster: default=http://localhost:2380",
		"name: a\nlisten-peer-urls: http://0.0.0.0:1\nlisten-client-urls: http://0.0.0.0:2",
		"ClientTLSInfo: {CRLFile: a}\nPeerTLSInfo: {CRLFile: b}",
	} {
		inputs = append(inputs, fileInput(text))
	}
	return append(inputs,
		parserInput{Args: []string{"--name=a"}, Env: []string{"ETCD_NAME="}},
		parserInput{Env: []string{"ETCD_VERSION=3.7", "ETCD_CONFIG_FILE=", "ETCD_CHECK_CONFIG=x"}},
		parserInput{Args: []string{"--name=a", "--config-file="}},
		parserInput{
			Args: []string{"--max-wals=7", "--raft-read-timeout=30s"}, File: []byte("name: b"),
			Env: []string{"ETCD_CONFIG_FILE=config.yaml", "ETCD_MAX_WALS=x"},
		},
	)
}
