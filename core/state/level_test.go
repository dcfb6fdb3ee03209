package state

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
)

// novelty is a kind of a later level, which the other members cannot read.
type novelty struct {
	Format int `json:"format"`
}

// A kind is written only when every member can read it.
func TestKindsNeedTheirLevel(t *testing.T) {
	const level = core.Level + 1
	novelties := register("novelty", level, func(v *novelty) int { return v.Format }, nil)
	t.Cleanup(func() { delete(registered, "novelty") })
	s := New(coretest.NewStore())
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) }) // it ends with ctx
	t.Cleanup(func() { cancel(); running.Wait() })
	write := func(fn func(tx *Tx)) error {
		_, err := s.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *Tx) error { fn(tx); return nil })
		return err
	}
	put := func() error { return write(func(tx *Tx) { novelties.Put(tx, "a", novelty{Format: core.Format}) }) }
	cluster := func(level int) func(*Tx) {
		return func(tx *Tx) { Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: core.Format, Level: level}) }
	}
	if err := put(); err != nil {
		t.Errorf("a node that is a cluster of its own: %v", err)
	}
	if err := write(func(tx *Tx) {
		cluster(core.Level)(tx)
		Members.Put(tx, "n1", core.Member{Format: core.Format, Name: "n1", State: core.MemberActive})
		Nodes.Put(tx, "n1", core.Node{Format: core.Format, Name: "n1", Level: core.Level})
	}); err != nil {
		t.Fatal(err)
	}
	err := put()
	e, _ := core.AsError(err)
	if core.CodeOf(err) != core.CodeUnsupported ||
		!strings.Contains(e.Message, `the kind novelty needs stored formats of level`) || !strings.Contains(e.Hint, "n1") {
		t.Errorf("with a member that does not read it: %v", err)
	}
	if err := write(cluster(level)); err != nil {
		t.Fatal(err)
	}
	if err := put(); err != nil {
		t.Errorf("at its level: %v", err)
	}
}
