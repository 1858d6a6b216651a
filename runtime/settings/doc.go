// Package settings declares every setting of a member, and changes the tunable ones while the member runs.
//
// # The table
//
// [Table] holds each setting's name, type, default, bounds and help. Flags, environment variables, the configuration
// file, --help, sluice tune, bench sweep and docs/configuration.md derive from it. To add a setting:
//
//  1. Add a [Spec] to one of the table_*.go files. Its default must leave etcd's flags meaning what they mean in etcd.
//     Set Shared if the members must agree on it.
//  2. Use it. Read a fixed setting with Number, Duration, Bool or Text of config.Config. Register a tunable one with [Bind];
//     its owner starts at the default and is passed any start-up value before clients are served.
//  3. Run go generate ./server/config ./deploy to update the reference page and the chart.
//
// # The registry
//
//   - Owns: who last changed each setting, and when. The values belong to the stages: a [Setting] is a pair of
//     functions that read the current value and pass a new one to its stage.
//   - Invariants: a change of several settings is validated as a whole, and a rejected change has no effect. Changes
//     are serialized, and each is logged with its old value, new value and author.
//   - Timers: a temporary change ends by itself, unless a later change of the same setting has replaced it.
//   - Restart: holds nothing durable. Changes are lost; only the start-up configuration lasts.
package settings
