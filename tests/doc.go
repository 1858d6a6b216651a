// Package tests holds the suites that need whole members, one in each directory. docs/development.md describes them.
package tests
