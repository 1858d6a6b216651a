// Package rows is the table of benchmarks that package compare runs. Each command is a selection of rows. Its --help
// has its flags, and the part of its method that is not here.
//
// # compare
//
//	go run ./bench compare                               # every workload, in over an hour
//	go run ./bench compare --quick                       # in five minutes
//	go run ./bench compare --headline                    # throughput at saturation with etcd's Go client
//	go run ./bench compare --only connections --rtt 70ms # throughput between regions
//	go run ./bench compare --alone --only put --cpuprofile FILE
//
// Most rows of a workload share each server's members and their data, and one server idles while the other runs. Costs
// are sums over the members. The stock client is etcd's. The lean one costs a tenth of the CPU time, and shows what the
// server can do. 8x64 means 64 requests on 8 connections. Disk bytes leave out the zeros that Sluice writes ahead of
// its log. A failed call fails its row.
//
// # compare shapes
//
// This looks for performance cliffs. It takes the server's CPU time per operation at the sizes N and 10 N, with
// background work and without the setup. A shape is COSTLIER if it costs more than on etcd, and GROWS if its cost more
// than doubles although the operation does not grow. Ratios move by a third between runs, so one near 1 is a tie. In
// the proxy shapes, each server runs its own gRPC proxy, whose CPU time and memory are added.
//
// # compare stalls
//
//	go run ./bench compare stalls --only random --pairs 40 --seed 2
//
// Each of three members has its own standard volume of the model in tests/tools/volume: ext4 on a block device. A stall
// holds every request to that device, so it affects the log, the database and the file system's journal. Reads stall
// only if they miss the page cache, which holds this small database. The programs and their output are not on the
// volumes.
//
// Each member has a client that uses no other member, like an API server under kubeadm. Together they send 100 puts of
// 1.5 KB, 100 linearizable reads and 30 lease renewals a second, without waiting for responses. Each also watches all
// puts. Latency counts from when a call was due, and a watch delay from when its put was due. A failed call counts with
// the time until it failed, and is also reported. A call has waited if it took 100 ms or more.
//
// Both clusters keep running, and take turns. The turns of a pair have the same stalls, by role: leader, first follower
// and second follower. --together runs the two turns at once. That halves the time, but the clusters then compete for
// the cores.
//
// In random, each volume stalls for 300 ms at a random time in each turn of 6 s. Two volumes stall together for about
// 0.7 % of the time, when no server can commit. That is close to 1 %, so the p99 of one turn says little, and the turns
// are pooled. The report has the share of time without a quorum that the seed gave.
//
// The other rows stall one volume once per turn. They count the calls that were due during the stall, except in its
// last 100 ms.
//
// # compare store
//
// The keys are written directly into the database, and one in 50 has a lease. The restart is as after a crash, or with
// --orderly after an orderly stop. With --cgroup, it is cold and under that cgroup's memory limit. One client puts
// without a pause before and during the compaction. A failed put or a missing key ends the run. Package life has the
// method of --life.
//
// # mailboxes
//
//	go run ./bench mailboxes --only watchers --set mailbox-watch=1,mailbox-watch=16 --rounds 9
//
// Every run starts three members on loopback. A round runs a load once with the defaults and once with each size, and
// the results are ratios within a round. A steady load lasts one second.
package rows
