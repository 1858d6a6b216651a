// Package admin serves the admin API, which shows and changes the settings of a running member.
//
// GET and PUT on /admin/settings read and change settings, POST checks a change without making it, and DELETE removes
// saved values. GET on /admin/cluster lists all members with their metrics, for sluice tune --cluster and --advise. GET
// on /admin/usage lists keys, bytes and writes by prefix, for sluice usage and /pipeline.
//
//   - Owns: the unix socket, its runtime directory, and the link to it in the data directory.
//   - Receives: requests over the socket, from any user that the file permissions admit; and over the client URLs, from
//     root when authentication is enabled. Without authentication, any client can read, and one with a verified
//     certificate can also make changes.
//   - Emits: changes to the registry of settings, with the identity of the caller.
//   - Invariants: every request from a page of another origin is refused. A request takes effect completely or not at
//     all.
package admin
