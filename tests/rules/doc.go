// Package rules checks the house rules of docs/development.md. It only reads the source and its history, so
// it builds in seconds.
package rules
