// Package scenarios tests chosen situations on the simulated machines of tests/simulation/cluster: traces and their
// critical paths, the renewal of leases through elections, and members that return.
//
// The tests configure members with flags, and observe them through the client API, /metrics and the exported spans.
// With -v, they print the members' logs.
package scenarios
