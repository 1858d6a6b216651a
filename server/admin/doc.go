// Package admin is how settings are seen and changed while the member runs: GET and PUT on /admin/settings.
// DELETE there forgets saved values.
// GET on /admin/cluster lists all members with their meters, for sluice tune --cluster and --advise.
// GET on /admin/usage lists keys, bytes and writes by prefix, for sluice usage and /pipeline.
//
// Owns:       the unix socket, its runtime directory, and the link to it in the data directory.
// Receives:   requests over the socket, from whoever the file system lets in; and over the client URLs, from root
//
//	when authentication is enabled. Without it a client may look, and change nothing.
//
// Emits:      changes to the registry of settings, with who asked for them.
// Invariants: a page of another origin is refused whatever it asks. A request is carried out as a whole or not at all.
package admin
