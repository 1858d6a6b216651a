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
//
// Two URLs are the same address if they differ only in the spelling of the IP address, the case of the host name, or
// leading zeros in the port. Keys of the file are not case-sensitive, and text needs no quotes. etcd also reads keys
// that are named after fields of its Go structs; of these, Sluice reads only ClientTLSInfo.CRLFile and
// PeerTLSInfo.CRLFile.
package config
