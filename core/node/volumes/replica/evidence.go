package replica

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// evidenceTimeout is how long the other nodes may take to say what they have.
const evidenceTimeout = 3 * time.Second

// judge decides about one directory of a volume, with what the other nodes have at this moment.
func (n *Node) judge(ctx context.Context, r state.Reader, id string, data keep.Data) keep.Verdict {
	facts, current := state.VolumeToKeep(r, id)
	verdict := keep.Decide(data, facts, keep.Seen{})
	if verdict.Action != keep.Keep {
		return verdict
	}

	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	seen := n.lookForVolume(ctx, r, &current)

	g, _ := state.ReplicatedOf(r, current.Service)
	for _, replica := range g.Replicas(r) {
		if state.WhyUnavailable(r, replica.Node, core.NodeUnreachable) != "" {
			continue
		}
		described, err := n.Describe(ctx, replica.Node, replica.Service)
		if err == nil && described.Age > 0 {
			seen.Copies = append(seen.Copies, time.Now().Add(-described.Age.Std()))
		}
	}
	return keep.Decide(data, facts, seen)
}

// SeesVolume reports whether the node of a volume answers that it has its directory.
func (n *Node) SeesVolume(ctx context.Context, vol *core.Volume) bool {
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	return n.lookForVolume(ctx, n.cfg.State.View(), vol).Presence == keep.Present
}

// lookForVolume asks the node of a volume for its directory.
func (n *Node) lookForVolume(ctx context.Context, r state.Reader, vol *core.Volume) keep.Seen {
	if state.WhyUnavailable(r, vol.Node, core.NodeDown) != "" {
		return keep.Seen{Presence: keep.Lost}
	}

	name := core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number}
	var got answer
	if vol.Node == n.cfg.Node {
		got = n.answerIdentity(name)
	} else {
		got, _ = n.ask(ctx, vol.Node, &request{Ask: askIdentity, Volumes: []core.VolumeName{name}}) // else it is unknown
	}

	switch identity := got.Identities[name.ID()]; {
	case got.Missing:
		return keep.Seen{Presence: keep.Lost}
	case identity != "":
		return keep.Seen{Presence: keep.Present, Identity: identity}
	}
	return keep.Seen{}
}

// answerIdentity looks at the directory of a volume of this node.
func (n *Node) answerIdentity(name core.VolumeName) answer {
	view := n.cfg.State.View()
	vol, _ := state.Volumes.Get(view, name.ID())
	restore, _ := state.VolumeRestores.Get(view, name.Service)
	isHere := vol.Node == n.cfg.Node && vol.Number == name.Number
	if !isHere || !vol.Exists() || restore.IsActive() {
		return answer{Refusal: "it does not have this volume at this moment"}
	}

	agent, err := n.cfg.Agent()
	if err != nil {
		return answer{Refusal: err.Error()}
	}
	if err := agent.AdoptVolumes(); err != nil {
		return answer{Refusal: err.Error()}
	}

	// The former names come first, because a rename may happen meanwhile.
	for _, v := range slices.Concat(vol.FormerNames(), []core.VolumeName{name}) {
		identity, err := n.cfg.Dir.Identity(n.cfg.Dir.Volume(v.Service, v.Name, v.Number))
		if err == nil {
			return answer{Identities: map[string]string{name.ID(): identity}}
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return answer{Refusal: err.Error()}
		}
	}
	return answer{Missing: true}
}

// copyData describes one volume of a copy on this node.
func (n *Node) copyData(held *volumedir.Held, v core.VolumeName) keep.Data {
	return keep.Data{Node: n.cfg.Node, Number: v.Number, Copy: &keep.Copy{
		Taken: held.Taken, Generation: held.Generation, Identity: held.Identities[v.ID()], Move: held.Move,
	}}
}

// safer returns the verdict that keeps more.
func safer(a, b keep.Verdict) keep.Verdict {
	if b.Action > a.Action {
		return b
	}
	return a
}
