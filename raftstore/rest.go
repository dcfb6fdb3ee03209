package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
)

// remindEvery is how often a member at rest gets the same request again. So a broken pipeline is still noticed, and a
// member that has restarted learns what is committed.
const remindEvery = heartbeat

// restingPipeline leaves out requests that tell a member nothing new. Raft repeats the commit index 13 times a second,
// in addition to its heartbeats, which use another connection.
type restingPipeline struct {
	raft.AppendPipeline
	last   announcement
	sent   time.Time
	future raft.AppendFuture
}

// announcement is the content of a request without entries.
type announcement struct{ term, lastIndex, committed uint64 }

// AppendEntries implements raft.AppendPipeline. Raft calls it from one goroutine.
func (p *restingPipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	next := announcement{args.Term, args.PrevLogEntry, args.LeaderCommitIndex}
	if len(args.Entries) == 0 && next == p.last && time.Since(p.sent) < remindEvery {
		return p.future, nil
	}
	future, err := p.AppendPipeline.AppendEntries(args, resp)
	if err == nil {
		p.last, p.sent, p.future = next, time.Now(), future
	}
	return future, err
}
