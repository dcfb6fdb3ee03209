package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/message"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// mirrorSlot is the slot of a mirror. Each holder has its own, so that a slow one delays no other.
	mirrorSlot = "files"
	// pausesApart is the least time between two freezes, in lengths of the first. It limits what copies cost.
	pausesApart = 10
	// longPass is the duration of a pass ahead after which a second one follows, so that less is left for the freeze.
	longPass = 10 * time.Second
	// manyFiles is the size of a volume from which a walk would make the freeze noticeably longer.
	manyFiles = 2000
)

// roundName matches the name of a round, which becomes that of a directory.
var roundName = regexp.MustCompile(`^[A-Z2-7]{26,64}$`)

// source captures the volumes of one service for its holders.
type source struct {
	capturing sync.Mutex // guards the following four fields
	notBefore time.Time  // of the next freeze
	mirrors   map[volumedir.Slots]*volumedir.Mirror
	renewed   map[string]string // by holder: the last round that has begun a mirror
	searched  map[string]uint64 // by the directory of a volume: the generation for btrfs.FindNoCOW

	captures map[string]capture // the last one of each holder; guarded by Node.mu
}

func (s *source) dropMirror(slots volumedir.Slots) {
	if m := s.mirrors[slots]; m != nil {
		m.Close()
	}
	delete(s.mirrors, slots)
}

// dropDeletedMirrors stops the watching for mirrors that a sweep has deleted. It does not wait for a capture.
func (n *Node) dropDeletedMirrors() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sources {
		if !s.capturing.TryLock() {
			continue
		}
		for slots := range s.mirrors {
			if !slots.Has(mirrorSlot) {
				s.dropMirror(slots)
			}
		}
		s.capturing.Unlock()
	}
}

// capture is one instant of all volumes.
type capture struct {
	round, method   string
	parent          string // the round of which both nodes have snapshots; empty: none
	taken           time.Time
	bytes           []int64
	serials         []int64
	journals        []volumedir.Journal // of the mirrors
	identities      map[string]string   // of the directories, by volume
	origin, mirrors string              // as in an answer
}

func (c *capture) slot() string {
	if c.method == byRsync {
		return mirrorSlot
	}
	return c.round
}

func (n *Node) sourceOf(service string) *source {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sources[service] == nil {
		n.sources[service] = &source{
			mirrors: map[volumedir.Slots]*volumedir.Mirror{}, searched: map[string]uint64{}, captures: map[string]capture{},
			renewed: map[string]string{},
		}
	}
	return n.sources[service]
}

// Serve answers one connection of a member. The peer gets only the data of which the store says that it holds a copy.
func (n *Node) Serve(ctx context.Context, conn net.Conn, peer string) error {
	asked, err := message.Receive[request](conn, requestTimeout)
	if err != nil {
		return err
	}
	if asked.Ask == askAge {
		got := answer{Refusal: "it does not keep the copy at this moment"}
		h := n.holderOf(asked.Service)
		if h != nil {
			got = answer{View: h.describe()}
		}
		return message.Write(conn, got)
	}
	if asked.Ask == askIdentity && len(asked.Volumes) == 1 {
		return message.Write(conn, n.answerIdentity(asked.Volumes[0]))
	}
	if asked.Ask == askListing && len(asked.Volumes) == 1 {
		return n.serveListing(ctx, conn, peer, &asked)
	}
	if asked.Ask == askClaim {
		return message.Write(conn, n.answerClaim(asked.Service))
	}
	if asked.Ask == askForgotten {
		return message.Write(conn, n.answerForgotten(asked.Claim, peer))
	}

	began := time.Now()
	replica, _ := state.VolumeReplicas.Get(n.cfg.State.View(), core.VolumeReplicaID(asked.Service, peer))
	c, err := n.findCapture(ctx, &replica, &asked)
	if err != nil {
		isFull := errors.Is(err, volumedir.ErrNoRoom) || errors.Is(err, syscall.ENOSPC)
		return message.Write(conn, answer{ // the holder reports it
			Refusal: fmt.Sprintf("%.1000s", err), IsFull: isFull, IsReverted: errors.Is(err, errReverted),
		})
	}
	err = message.Write(conn, answer{
		Method: c.method, After: c.taken.Sub(began), Bytes: c.bytes, Identities: c.identities,
		Began: began, Origin: c.origin, Mirrors: c.mirrors, Serials: c.serials,
	})
	if err != nil || asked.Ask != askData {
		return err
	}
	slots := n.cfg.Dir.MirrorSlots(replica.Volumes[asked.Volume], peer)
	return c.send(ctx, n.limit(ctx, conn, &replica), asked.Volume, slots)
}

// findCapture returns the capture of a request's round. For askCapture it makes one.
func (n *Node) findCapture(ctx context.Context, replica *core.VolumeReplica, asked *request) (capture, error) {
	view := n.cfg.State.View()
	switch {
	case replica.Source != n.cfg.Node || !slices.Equal(replica.Volumes, asked.Volumes) || !isAtSource(view, replica):
		return capture{}, errors.New("it knows no such copy of its volumes")
	case !roundName.MatchString(asked.Round), asked.Parent != "" && !roundName.MatchString(asked.Parent),
		asked.Volume < 0, asked.Volume >= len(asked.Volumes):
		return capture{}, errors.New("the request is not valid")
	case state.IsFrozen(view):
		return capture{}, state.CheckNotFrozen(view)
	}
	s := n.sourceOf(replica.Service)
	if asked.Ask == askCapture {
		if err := n.checkClaim(ctx, replica, asked.Claim); err != nil {
			return capture{}, err
		}
		if err := state.CheckNotReverted(view, replica.Service); err != nil {
			return capture{}, err
		}
		return n.capture(ctx, s, replica, asked)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	c := s.captures[replica.Node]
	isDeleted := func(v core.VolumeName) bool { return !n.cfg.Dir.MirrorSlots(v, replica.Node).Has(c.slot()) }
	if c.round != asked.Round || len(c.bytes) != len(replica.Volumes) || slices.ContainsFunc(replica.Volumes, isDeleted) {
		return c, errors.New("the data of this round has been replaced")
	}
	return c, nil
}

// capture captures the volumes for one holder, and ends its previous round.
func (n *Node) capture(ctx context.Context, s *source, replica *core.VolumeReplica, asked *request) (capture, error) {
	s.capturing.Lock()
	defer s.capturing.Unlock()
	publish := func(c capture) {
		n.mu.Lock()
		defer n.mu.Unlock()
		s.captures[replica.Node] = c
	}
	publish(capture{})
	for time.Now().Before(s.notBefore) && !isMovingTo(n.cfg.State.View(), replica) {
		err := retry.Pause(ctx, 50*time.Millisecond)
		if err != nil {
			return capture{}, err
		}
	}
	for _, v := range replica.Volumes {
		if asked.Anew { // the first pass of a new mirror compares all contents
			s.dropMirror(n.cfg.Dir.MirrorSlots(v, replica.Node))
		}
	}

	job := &captureJob{Node: n, source: s, replica: replica, result: capture{round: asked.Round}}
	err := job.run(ctx, asked)
	if err != nil {
		return capture{}, err
	}
	publish(job.result)
	return job.result, nil
}

// send sends one volume of a capture.
func (c *capture) send(ctx context.Context, conn net.Conn, volume int, slots volumedir.Slots) error {
	if c.method == byRsync {
		return transfer.ServeMirror(ctx, conn, slots.Path(mirrorSlot), c.journals[volume])
	}
	parent := ""
	if c.parent != "" {
		parent = slots.Path(c.parent)
	}
	return transfer.LimitSilence(ctx, conn, func(ctx context.Context, conn net.Conn) error {
		return writeStream(conn, func(w io.Writer) error { return btrfs.Send(ctx, w, slots.Path(c.round), parent) })
	})
}
