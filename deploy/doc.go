// Package deploy holds the files that run and monitor a cluster: a systemd unit, a container file, a compose file, a
// Kubernetes manifest, a dashboard and alerts. Its tests check them against the daemon, and run the README's commands
// with an installed program. See docs/production.md.
package deploy
