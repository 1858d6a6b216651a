package controlplane

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"sluice/internal/sleep"
)

const (
	nodes = 50
	// heartbeat is the interval at which a kubelet renews its node's lease.
	heartbeat  = 10 * time.Second
	nodeLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	microTime  = "2006-01-02T15:04:05.000000Z07:00"
)

// Nodes have no addresses, so nothing tries to connect to them.
const nodeJSON = `{"metadata":{"name":%[1]q,"labels":{"kubernetes.io/hostname":%[1]q,"kubernetes.io/os":"linux"}},
"status":{"capacity":{"cpu":"16","memory":"64Gi","pods":"110"},
"conditions":[{"type":"Ready","status":"True","reason":"KubeletReady","lastHeartbeatTime":%[2]q}]}}`

const leaseJSON = `{"metadata":{"name":%[1]q},"spec":{"holderIdentity":%[1]q,"leaseDurationSeconds":40,"renewTime":%q}}`

const podStatusJSON = `{"status":{"phase":%q,"startTime":%[2]q,"conditions":[
{"type":"Initialized","status":"True","lastTransitionTime":%[2]q},
{"type":"ContainersReady","status":%[3]q,"lastTransitionTime":%[2]q},
{"type":"Ready","status":%[3]q,"lastTransitionTime":%[2]q}]}}`

const eventJSON = `{"metadata":{"generateName":"%[1]s."},"reason":%[2]q,"message":"%[2]s container app","type":"Normal",
"involvedObject":{"kind":"Pod","namespace":"default","name":%[1]q,"uid":%[3]q,"fieldPath":"spec.containers{app}"},
"source":{"component":"kubelet","host":%[4]q},"count":1,"firstTimestamp":%[5]q,"lastTimestamp":%[5]q}`

func timestamp() string { return time.Now().UTC().Format(microTime) }

func nodeName(n int) string { return fmt.Sprintf("node-%02d", n%nodes) }

// startNodes registers the nodes, and does the work of their kubelets until ctx ends.
func (p *plane) startNodes(ctx context.Context) error {
	for n := range nodes {
		name := nodeName(n)
		err := errors.Join(p.send(ctx, http.MethodPost, "/api/v1/nodes", fmt.Sprintf(nodeJSON, name, timestamp())),
			p.send(ctx, http.MethodPost, nodeLeases, fmt.Sprintf(leaseJSON, name, timestamp())))
		if err != nil {
			return err
		}
	}
	p.spawn(func() error { return p.runPods(ctx) })
	p.spawn(func() error {
		for n := 0; sleep.For(ctx, heartbeat/nodes); n++ {
			p.spawn(func() error {
				name := nodeName(n)
				return p.send(ctx, http.MethodPatch, nodeLeases+"/"+name, fmt.Sprintf(leaseJSON, name, timestamp()))
			})
		}
		return nil
	})
	return nil
}

type pod struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct{ NodeName string }
}

// runPods starts each pod that the scheduler has bound to a node, and stops each pod that is being deleted.
func (p *plane) runPods(ctx context.Context) error {
	stream, err := p.open(ctx, http.MethodGet, pods+"?watch=true&timeoutSeconds=86400", "")
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }() // the run is over
	started, stopped := map[string]bool{}, map[string]bool{}
	for events := json.NewDecoder(stream); ; {
		var event struct{ Object pod }
		if err := events.Decode(&event); err != nil {
			return fmt.Errorf("watch pods: %w", err)
		}
		switch o, uid := event.Object, event.Object.Metadata.UID; {
		case o.Spec.NodeName == "" || stopped[uid]:
		case o.Metadata.DeletionTimestamp != "":
			stopped[uid] = true
			p.spawn(func() error { return ignoreNotFound(p.stopPod(ctx, o)) })
		case !started[uid]:
			started[uid] = true
			p.spawn(func() error { return ignoreNotFound(p.startPod(ctx, o)) })
		}
	}
}

func (p *plane) startPod(ctx context.Context, o pod) error {
	report := func(phase, ready string) error {
		status := fmt.Sprintf(podStatusJSON, phase, timestamp(), ready)
		return p.send(ctx, http.MethodPatch, pods+"/"+o.Metadata.Name+"/status", status)
	}
	if err := report("Pending", "False"); err != nil {
		return err
	}
	for _, reason := range []string{"Pulled", "Created", "Started"} {
		if err := p.record(ctx, o, reason); err != nil {
			return err
		}
	}
	return report("Running", "True")
}

func (p *plane) stopPod(ctx context.Context, o pod) error {
	if err := p.record(ctx, o, "Killing"); err != nil {
		return err
	}
	return p.send(ctx, http.MethodDelete, pods+"/"+o.Metadata.Name, `{"gracePeriodSeconds":0}`)
}

// record creates an event about a pod.
func (p *plane) record(ctx context.Context, o pod, reason string) error {
	event := fmt.Sprintf(eventJSON, o.Metadata.Name, reason, o.Metadata.UID, o.Spec.NodeName, timestamp())
	return p.send(ctx, http.MethodPost, "/api/v1/namespaces/default/events", event)
}
