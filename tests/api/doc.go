// Package api compares the module's Go API with that of every release, so that nothing changes or is added by accident.
package api
