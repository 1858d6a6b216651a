// Package upstream fails when etcd's modules define something that Sluice has not been checked against.
package upstream
