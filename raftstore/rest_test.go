package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

type countingPipeline struct {
	raft.AppendPipeline
	future   raft.AppendFuture
	requests int
}

func (p *countingPipeline) AppendEntries(
	*raft.AppendEntriesRequest, *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	p.requests++
	return p.future, nil
}

func TestOnlyRepeatedRequestsAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		member := &countingPipeline{}
		p := &restingPipeline{AppendPipeline: member}
		for _, step := range []struct {
			name            string
			after           time.Duration
			last, committed uint64
			entries, want   int
		}{
			{name: "the first", last: 5, committed: 5, want: 1},
			{name: "the same", last: 5, committed: 5},
			{name: "an entry", last: 5, committed: 5, entries: 1, want: 1},
			{name: "its commit", last: 6, committed: 6, want: 1},
			{name: "the same soon", after: remindEvery / 2, last: 6, committed: 6},
			{name: "the same later", after: remindEvery / 2, last: 6, committed: 6, want: 1},
		} {
			<-time.After(step.after)
			member.requests = 0
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{
				Term: 2, PrevLogEntry: step.last, LeaderCommitIndex: step.committed, Entries: make([]*raft.Log, step.entries),
			}, nil)
			if err != nil || member.requests != step.want {
				t.Errorf("%s: %d requests, want %d; %v", step.name, member.requests, step.want, err)
			}
		}
	})
}
