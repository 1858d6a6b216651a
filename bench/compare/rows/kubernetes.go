package rows

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"sluice/bench/load/builtin"
)

// securedClusters is W17: what kube-apiserver sends, to three members with mutual TLS on both ports.
func securedClusters(s Settings) Family {
	spec := builtin.Spec{Clients: 64, Ops: cmp.Or(s.Ops, s.Size(20_000)), Size: 1300, Keys: s.Size(10_000)}
	cell := Cell{
		Name: "Kubernetes mix, 9x64, stock client, spread", Op: "request", Main: []Metric{CPU},
		Run: func(ctx context.Context, m *Member) (Sample, error) { return kubernetesMix(ctx, m, spec) },
	}
	return Family{ID: "W17", Title: "Kubernetes mix on three members with mutual TLS", Groups: []Group{
		{Members: clusterMembers, Security: MutualTLS, Cells: []Cell{cell}},
	}}
}

// kubernetesMix runs the kubernetes workload of sluice bench on keys of its own.
func kubernetesMix(ctx context.Context, m *Member, spec builtin.Spec) (Sample, error) {
	workloads, err := builtin.ParseWorkloads("kubernetes")
	if err != nil {
		return nil, err
	}
	conns, err := m.stockOf(m.cluster.Members, 3*clusterMembers)
	if err != nil {
		return nil, err
	}
	defer closeAll(conns)
	seed := uint64(time.Now().UnixNano())
	session := builtin.Session{Conns: conns, Cluster: conns[0], Prefix: fmt.Sprintf("/%x/", seed), Timeout: time.Minute}
	job, err := session.Prepare(ctx, workloads[0], spec)
	if err != nil {
		return nil, err
	}
	defer job.Close()
	return m.measure(ctx, func() (Work, error) {
		result, err := job.Run(seed)
		return Work{Ops: result.Ops, Latency: result.Latency}, err
	})
}
