// Package observe tests, with real processes, that a request can be followed through all members of a cluster: one
// tree of spans at a collector, and the right verdict about what made it slow. The tests need the build tag integration or long.
//
// The collector is the test's own. TestJaeger uses a real Jaeger instead. Its first
// run builds the module in tests/tools/jaeger into the user's cache folder, which takes minutes.
package observe
