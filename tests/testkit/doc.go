// Package testkit starts members for tests, connects to them and waits for them.
//
// A test describes its members with [Describe] or one of its shorthands, and gets this tree's program from [Sluice].
// The package's TestMain calls [Main]. Every test binary that imports the kit accepts these flags:
//
//	-tiny            run every Sluice member with mailboxes of size 1
//	-transport=NAME  run every Sluice member with this --transport
//	-slow-log        delay the log of every Sluice member, to find tests that read it too early
package testkit
