// Package config turns a command line, an environment and a configuration file into one Config.
//
// Names, defaults, parse rules, error texts and exit codes are etcd's (v3.7): scripts, unit files and
// manifests that start etcd start Sluice. The settings are declared in the table of package
// sluice/runtime/settings, whose documentation says how to add one. The settings of etcd 3.4 to 3.6 that
// etcd 3.7 lacks are in legacy_table.go.
//
// Parse is a plain function of its inputs: it returns what to print, what to log and whether to end the
// process, and leaves the doing to main. The fields of the Config that it returns are effective values:
// where etcd lets 0 mean "the default", the default stands in the field.
package config
