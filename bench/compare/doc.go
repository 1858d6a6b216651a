// Package compare is the runner of the benchmarks that compare servers. Package rows has their table. The sluice
// program links neither.
//
// A [Suite] is a command. It reads its flags, and passes rows to its [Comparison]. A [Row] has a cluster, and a script
// that sends the load, causes the event if there is one, and adds the figures. The comparison starts each server's
// cluster, runs the script on the servers in ABBA order, saves every run and prints the table of ratios.
//
// A figure is the median of a server's runs, and a ratio the median over the pairs, with a 95 % bootstrap interval.
// Some figures are pooled instead: counts are added up, and a latency is a quantile of all calls. The interval of a
// pooled p99 comes from resampling the pairs, and needs 20 of them.
//
// A run that fails ends its row once the other servers have had their turn. The next row starts with new members, and
// the command fails in the end. After an interrupt, the table has the runs so far.
package compare
