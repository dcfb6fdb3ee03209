// Package chaos runs a cluster of three hosts with random faults. Meanwhile, a service is replaced again and again,
// customers send requests, and clients write and read. At the end, it checks the results.
//
// The hosts are network namespaces (package lab), and the processes are real. The faults are: a daemon or the leader
// is killed or paused; links are cut in one or both directions, or between some hosts; a cable flaps; packets are
// lost, or only large ones; a host disappears with all its processes; a disk is full or read-only; clocks jump by a
// second, ten minutes or a day, in both directions. The schedule depends on a seed, which is printed. The same seed
// gives the same schedule, but the processes can still behave differently.
//
// The checks are: the history of the clients is linearizable (porcupine); every acknowledged write is in the log with
// its receipt; all nodes have the same log; no instance was started twice (I4); the log fulfils I1 to I5 and I7
// (package judge); no request fails while only daemons are killed or paused (I8, I9); and at the end, all instances
// of the service run.
package chaos
