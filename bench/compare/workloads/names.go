package workloads

import (
	"fmt"
)

// workloadName gives a family its name in output and in --only. The ID is an alias, and identifies it in saved files.
type workloadName struct{ id, name, summary string }

func workloadNames() []workloadName {
	return []workloadName{
		{"W1", "put-latency", "puts from a single client"},
		{"W2", "put", "puts from many clients"},
		{"W3", "put-fixed-rate", "puts at 40 % and 70 % of etcd's throughput"},
		{"W4", "kubernetes", "conditional updates, as Kubernetes sends them"},
		{"W5", "get", "linearizable and serializable gets"},
		{"W6", "mixed", "gets and puts together"},
		{"W7", "list", "large range reads"},
		{"W8", "watch", "events for many watchers"},
		{"W10", "leases", "lease renewal and expiry, and locks"},
		{"W14", "cluster", "puts and gets on three members, with costs summed"},
		{"W15", "tls", "requests over TLS and mutual TLS"},
		{"W16", "memory", "memory of keys, connections and watchers"},
		{"W17", "kubernetes-mix", "kube-apiserver's requests on three members, with mutual TLS on both ports"},
		{"W18", "connections", "small and large puts on 1, 2 and 64 connections to a follower; try --rtt"},
		{"FSYNC", "slow-disk", "puts with every fsync delayed (needs strace)"},
	}
}

func lookup(id string) workloadName {
	for _, w := range workloadNames() {
		if w.id == id {
			return w
		}
	}
	return workloadName{id: id, name: id}
}

func nameOf(id string) string { return lookup(id).name }

func workloadHelp() (text string) {
	for _, w := range workloadNames() {
		text += fmt.Sprintf("\n  %-16s%-7s%s", w.name, w.id, w.summary)
	}
	return text
}

// headlineCells returns the names of the family's cells that --headline runs.
func headlineCells(id string) []string {
	return map[string][]string{
		"put-latency": {"put 256 B, 1x1, stock client"},
		"put":         {"put 256 B, 8x64, stock client"},
		"get":         {"linearizable get, 8x64, stock client"},
		"cluster": {
			"put 256 B, 8x64, stock client, at the leader", "linearizable get, spread, 9x64, stock client",
		},
		"kubernetes-mix": {"Kubernetes mix, 9x64, stock client, spread"},
	}[nameOf(id)]
}
