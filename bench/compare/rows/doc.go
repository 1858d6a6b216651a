// Package rows has the loads of the benchmark, one file per family: what is written, read or watched,
// and what is measured meanwhile.
//
// A Family (W1 ... W18) consists of groups of cells. The cells of a group share a pair of fresh members with
// the same data. A cell's Run loads one member and returns a Sample; who calls it, how often and in which
// order is the caller's affair, and so is the other member, which idles meanwhile. A group may ask for clusters
// instead: a Member is then all daemons of one, and costs are their sum.
package rows
