// Package api checks the module's exported Go names against a list, so that none is lost or added by accident.
package api
