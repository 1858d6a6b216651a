// Package operations tests operator procedures on real processes: migrating from etcd, upgrading from the previous
// release, rolling back, copying a data directory and finding a corrupt member. It contains only tests.
package operations
