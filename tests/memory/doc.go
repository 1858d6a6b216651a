// Package memory checks that real members stay within their memory limit and their volume, under generated and
// extreme loads. Its tests need Linux, and run apart from the other suites.
package memory
