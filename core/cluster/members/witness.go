package members

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// witnessEvery is how often a witness that leads asks whether it can hand over.
	witnessEvery = time.Second
	// calmWithin is how long a witness waits for a calm cluster. A node may flap, or a failover wait, for ever.
	calmWithin = 5 * time.Minute
	// A successor that has lost the leadership again within provenAfter may be unfit in a way that the state does not
	// show. Then the witness keeps it for longer each time, from firstKeep to mostKeep.
	provenAfter = 10 * time.Minute
	firstKeep   = 5 * time.Second
	mostKeep    = 30 * time.Minute
)

// WitnessLoop returns the loop with which a witness hands the leadership to a voter that runs services. The leader
// makes backups, drills and comparisons with advisories, for which a witness has neither the room nor the drivers.
func WitnessLoop(config Config) loop.Loop {
	past := &handOvers{}
	return loop.Loop{
		Name:    "witness",
		Watches: []core.Kind{core.KindMember, core.KindNode},
		Retry:   retry.Backoff{First: witnessEvery, Most: time.Minute},
		Start: func(*loop.Term) loop.Reconciler {
			began := config.Steady()
			return &witness{Config: config, past: past, began: began, keepUntil: began.Add(past.keep(began))}
		},
	}
}

// handOvers is what a witness remembers from its earlier terms, which never overlap.
type handOvers struct {
	last     time.Time
	to       string
	returned int // how often in a row the leadership has soon come back
}

// keep returns how long a witness keeps the leadership that it has just got.
func (h *handOvers) keep(now time.Time) time.Duration {
	if h.last.IsZero() || now.Sub(h.last) > provenAfter {
		h.returned = 0
		return 0
	}
	h.returned++
	return retry.Delay(firstKeep, mostKeep, h.returned)
}

type witness struct {
	Config
	past             *handOvers
	began, keepUntil time.Time
}

// Round hands the leadership over if this node is a witness, and the time is right.
func (w *witness) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	view, now := w.State.View(), w.Steady()
	if !state.IsWitness(view, w.Node) {
		return 0, nil
	}
	if now.Before(w.keepUntil) {
		return w.keepUntil.Sub(now), nil
	}

	status, err := w.Cluster.Overview(ctx)
	if err != nil {
		return 0, err
	}
	isPatient := now.Sub(w.began) < calmWithin
	to := chooseSuccessor(view, &status, w.past.to, isPatient)
	wouldDelay := isPatient && !isCalm(view, &status)
	if to == "" || wouldDelay {
		return witnessEvery, nil
	}

	w.Logger.Info("this node runs no services, so it hands the leadership over", "to", to)
	w.past.last, w.past.to = now, to
	limited, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if err := w.Raft.TransferLeadership(limited, to); err != nil && ctx.Err() == nil {
		return 0, err
	}
	return witnessEvery, nil
}

// isCalm reports whether another leader would delay no repair. A new leader begins the grace of a silent node again,
// and the wait for a fence. A witness usually leads just because the leader has died.
func isCalm(r state.Reader, status *core.ClusterStatus) bool {
	for _, m := range status.Members {
		if isDown := m.Status != nil && m.Status.State == core.NodeDown; !m.Reachable && !isDown {
			return false
		}
	}
	for _, g := range state.AllReplicated(r) {
		if move, _ := state.VolumeMoveOf(r, g.Service); move.IsActive() && move.Failover != nil {
			return false
		}
	}
	return true
}

// chooseSuccessor returns a voter that runs services and has no known fault; empty: there is none. It prefers another
// one than last, which has given the leadership back. While the witness is patient, it passes over a drained node,
// whose machine is probably about to restart.
func chooseSuccessor(r state.Reader, status *core.ClusterStatus, last string, isPatient bool) (chosen string) {
	for _, name := range state.Successors(r, status.Node) {
		node, _ := state.Nodes.Get(r, name)
		member, _ := state.Members.Get(r, name)
		isInStep := slices.ContainsFunc(status.Members, func(m core.MemberView) bool {
			isCurrent := m.Reachable && m.Lag <= maxBehind
			return m.Member.Name == name && m.Voter && isCurrent
		})
		switch {
		case state.IsWitness(r, name) || !isInStep:
		case len(node.BadDisks) > 0:
		case member.Drain != nil && isPatient:
		case chosen == "" || chosen == last:
			chosen = name
		}
	}
	return chosen
}
