// Package fleet replays the load that a large Kubernetes cluster puts on its store, and judges the store by
// Kubernetes' own objectives.
//
// A Model gives the objects and the request rates. A Runner holds one store and takes it through trials: it fills
// the store to the model's size, starts the load, and runs one Phase after the other. The load is an open loop, so
// latency counts from the time at which a request was due.
package fleet

import "time"

const (
	// Period is how often Kubernetes compacts, and how often each API server checks its cache.
	Period = 5 * time.Minute
	// NodesMax bounds the size of a model.
	NodesMax = 100_000

	apiServers   = 3
	leaseRenewal = 10 * time.Second
	statusReport = 5 * time.Minute
	// churnPerNode is the number of pods that are replaced each second. A burst multiplies it by burstFactor.
	churnPerNode, burstFactor = 0.004, 5
	// The writes in the life of one pod. Those to the pod itself are a create, six updates and a delete.
	podWrites, eventWrites, ownerWrites = 8, 5, 2
	writesPerGet                        = 5
)

// Resource is a kind of object. Each API server has a connection for each.
type Resource int

// The resources. All but Events are cached: the API servers watch and list them.
const (
	Leases Resource = iota
	Nodes
	Pods
	ReplicaSets
	ConfigMaps
	Secrets
	Events
	resourceCount
)

// Connections is the number of connections that a Runner needs in its session.
const Connections = apiServers * int(resourceCount)

// String returns the resource's name in keys.
func (r Resource) String() string {
	return [...]string{"leases", "minions", "pods", "replicasets", "configmaps", "secrets", "events"}[r]
}

// valueBytes returns the mean size of an object.
func (r Resource) valueBytes() int { return [...]int{870, 13_000, 10_000, 2900, 2400, 2400, 700}[r] }

// Verb is what a stream does to the objects of its resource.
type Verb int

// The verbs.
const (
	Update Verb = iota // a conditional update of each object in turn
	Churn              // the next write in the life of a pod
	Create             // a new object with a lease
	Get                // a linearizable get
)

// Stream is a sequence of requests at even intervals. Rates are per second.
type Stream struct {
	Resource        Resource
	Verb            Verb
	Rate, BurstRate float64
}

// Model is the contents of a store and the requests that it receives.
type Model struct {
	Nodes   int
	Objects [Events]int // by cached resource
	Streams []Stream
}

// ForNodes returns the model of a cluster with n nodes.
func ForNodes(n int) Model {
	nodes := float64(n)
	periodic := func(r Resource, every time.Duration) Stream {
		return Stream{r, Update, nodes / every.Seconds(), nodes / every.Seconds()}
	}
	perPod := func(r Resource, v Verb, writes float64) Stream {
		return Stream{r, v, nodes * churnPerNode * writes, nodes * churnPerNode * writes * burstFactor}
	}
	m := Model{
		Nodes:   n,
		Objects: [...]int{Leases: n, Nodes: n, Pods: 30 * n, ReplicaSets: 4 * n, ConfigMaps: 8 * n, Secrets: 8 * n},
		Streams: []Stream{
			periodic(Leases, leaseRenewal), periodic(Nodes, statusReport),
			perPod(Pods, Churn, podWrites), perPod(Events, Create, eventWrites),
			perPod(ReplicaSets, Update, ownerWrites),
		},
	}
	steady, burst := m.load(steadyPace), m.load(burstPace)
	m.Streams = append(m.Streams, Stream{Pods, Get, steady.writes / writesPerGet, burst.writes / writesPerGet})
	return m
}

// pace selects one of the two rates of every stream.
type pace int

const (
	steadyPace pace = iota
	burstPace
)

func (s Stream) rate(p pace) float64 {
	if p == burstPace {
		return s.BurstRate
	}
	return s.Rate
}

// flow is the load of one second.
type flow struct {
	writes, gets float64
	bytes        float64 // of the values written
	events       float64 // with a value, summed over the watches
}

func (m Model) load(p pace) (f flow) {
	for _, s := range m.Streams {
		rate := s.rate(p)
		if s.Verb == Get {
			f.gets += rate
			continue
		}
		f.writes += rate
		if s.Verb == Churn {
			rate *= (podWrites - 1.0) / podWrites // the delete has no value
		}
		f.bytes += rate * float64(s.Resource.valueBytes())
		if s.Resource != Events {
			f.events += rate * apiServers
		}
	}
	return f
}

// liveBytes returns the size of all values without history.
func (m Model) liveBytes() (sum float64) {
	for r, count := range m.Objects {
		sum += float64(count) * float64(Resource(r).valueBytes())
	}
	return sum
}

// databaseBytes estimates the size of the database at the end of a trial, if nothing is compacted.
func (m Model) databaseBytes(phases []Phase) float64 {
	// A phase without a fixed length is assumed to take workTime. Pages are about two thirds full.
	const workTime, overhead = 90 * time.Second, 1.5
	sum := m.liveBytes()
	for _, p := range phases {
		length := p.length
		if length == 0 {
			length = workTime
		}
		sum += m.load(p.pace).bytes * length.Seconds()
	}
	return overhead * sum
}
