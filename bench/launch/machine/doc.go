// Package machine gives benchmarks and tests what they need from the operating system: a mount namespace, small
// volumes in memory, cgroups, and the machine's CPU utilisation.
package machine
