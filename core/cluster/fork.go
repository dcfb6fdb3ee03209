package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// A node whose log has forked stops, so it cannot show a status. It tells the leader what only it has, and the Member
// object keeps that until the node returns with the cluster's log.

// forkReport is the request of a member about its own log.
type forkReport struct {
	Fork *core.Fork `json:"fork"` // nil: it has the cluster's log again
}

// namedRecords is the number of lost records that the status names.
const namedRecords = 10

// ReportFork tells the leader, which is one of nodes, about this node's fork. It needs no store.
func ReportFork(ctx context.Context, m *mesh.Mesh, nodes []string, fork core.Fork) error {
	// Everybody can read the status. Who has changed what stays in the file on this node.
	fork.Lost = slices.Clone(fork.Lost)
	for i := range fork.Lost {
		lost := &fork.Lost[i]
		lost.Principal = ""
		if lost.Verb != string(core.VerbTokenRevoke) {
			lost.Object = ""
		}
	}

	var failures []error
	for _, node := range nodes {
		one, cancel := context.WithTimeout(ctx, probeTimeout)
		err := call(one, m.Client(), http.MethodPost, mesh.URL(node, forkPath), forkReport{&fork}, nil)
		cancel()
		if err == nil {
			return nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", node, err))
	}
	return errors.Join(failures...)
}

// storeFork stores the report of a member, on the leader.
func (c *Cluster) storeFork(ctx context.Context, peer mesh.Peer, report forkReport) (struct{}, error) {
	verb := core.VerbClusterRejoined
	if report.Fork != nil {
		verb = core.VerbClusterForked
		c.log.Error(describeFork(peer.Node, report.Fork))
	}
	if !state.HasLevel(c.cfg.State.View(), core.LevelOutcomes) {
		return struct{}{}, nil
	}

	return struct{}{}, c.updatePeer(ctx, peer, verb, "", func(tx *state.Tx, m *core.Member) error {
		isKnown := m.Fork != nil && report.Fork != nil && m.Fork.Found.Equal(report.Fork.Found)
		if isKnown || m.Fork == report.Fork {
			return nil
		}
		m.Fork = report.Fork
		state.Members.Put(tx, m.Name, *m)
		return nil
	})
}

// reportReturn ends the report about this node's fork. A forked store does not open, so this is another one.
func (c *Cluster) reportReturn(ctx context.Context) {
	if m, _ := state.Members.Get(c.cfg.State.View(), c.cfg.Node); m.Fork == nil || c.cfg.Raft.Leader() == "" {
		return
	}
	if err := c.callLeader(ctx, forkPath, forkReport{}, nil); err != nil {
		c.log.Debug("cannot report that this node has the cluster's log again", "error", err)
	}
}

// describeFork says what the cluster has lost.
func describeFork(node string, fork *core.Fork) string {
	text := fmt.Sprintf("node %s has stopped, because its log differs from the cluster's after record %d",
		node, fork.Common)
	if len(fork.Lost) == 0 && fork.Omitted == 0 {
		return text + "; no change of a user is lost"
	}

	var names []string
	for _, lost := range fork.Lost[:min(len(fork.Lost), namedRecords)] {
		names = append(names, strings.TrimSpace(lost.Verb+" "+lost.Object))
	}
	if more := len(fork.Lost) - len(names) + fork.Omitted; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return text + "; the cluster has lost " + english.And(names)
}

// adviseOnFork is the hint of the status. The node itself knows the path of its store.
func adviseOnFork(node string, fork *core.Fork) core.Hint {
	var repeats []core.Hint
	hasOtherRevocations := false
	for _, lost := range fork.Lost {
		isOfToken := lost.Verb == string(core.VerbTokenRevoke) && !strings.Contains(lost.Object, "/")
		if isOfToken {
			repeats = append(repeats, core.Hintf("`%s`", core.Command("token revoke", lost.Object)))
		} else if lost.Revocation {
			hasOtherRevocations = true
		}
	}
	if hasOtherRevocations {
		repeats = append(repeats, core.Hintf("the other revocations"))
	}

	hint := core.Hintf("repeat the changes that you still want: store/forked.json in the data directory of %s lists "+
		"them. Then start instard there: its log names the command that brings the node back with its volumes", node)
	if len(repeats) == 0 {
		return hint
	}
	return core.Hintf("revoked credentials are valid again, so first repeat %s. Also %s",
		core.JoinHints(repeats, " and "), hint)
}
