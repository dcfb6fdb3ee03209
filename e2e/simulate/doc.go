// Package simulate is a random operator. It types commands at the real binaries, causes faults, and judges what
// customers see. CONTRIBUTING.md says how to run it.
//
// A run is many short histories, each on a new cluster. A history is drawn from its seed before it runs (draw.go,
// operations.go), and a refused command is a valid step. So any line can be deleted, which is all that shrinking needs.
// The seed fixes the commands, but not their timing.
//
// The judge has no model of instar (judge.go). For each service it keeps which versions, secrets and data are allowed.
// Exit code 0 narrows them to what was asked for, and any other end allows the old and the new. It checks that after
// each step. In the end all faults are healed, and the cluster must come to rest (rest.go).
// The operator also types the commands that instar prints, and none may be refused (hints.go).
// It compares the events with the processes that run and the revision that answers (events.go), and the measured load
// and the evidence of rollouts with the requests that it has sent (counts.go).
// In a cluster, a node also breaks in part: a link, its disk, DNS, its relay or its drivers (half_broken.go).
//
// Every second history is a bad day (draw_bad_day.go). It has one service with data, and losses that stay (losses.go).
// The operator then types what refusals and the status recommend (advice.go). These checks are about data:
//
//	disks   each acknowledged write is on a living disk or in a backup, unless a loss took it or a command named it
//	copies  after a copy was current, two nodes have data until the next loss
//	behind  a copy becomes current if a node has room
//	data    a restore brings the data that it names, or the newest backup; a failover loses only what it has said
//	backup  a complete backup stays so, and returns the data of its time
//	drain   an empty node has no volume
//	site    a lost site is restored under any name
//	hint    what a refusal recommends is accepted
//	advice  following the status makes the service serve, if data is left
//
// A history also has a past: names are used again, instard starts with a wrong clock (clocks.go), and a copy is damaged
// (damage.go). At its end (past.go), db is restored from the backup that was made last, and:
//
//	report  a compliance report verifies against the whole log
//	clock   a new record tells its real time, and the status names a log that is dated in the future
//	loss    the status has named each automatic failover, lost node and damaged copy
//	damage  a comparison repairs a damaged copy, and a move does not hand it to the service
package simulate
