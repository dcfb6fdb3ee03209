package replica

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestFullDisksKeepTheLastData(t *testing.T) {
	soak.Slow(t)
	need.Root(t)
	p := newPair(t, func() string { return volumedirtest.MountNew(t, need.Program(t, "mkfs.ext4"), "defaults") })
	p.catchUp()
	p.catchUp()

	v, nodes := volumes[0], []*Node{p.source, p.Node}
	p.holders["db"] = p.holder
	leaves := func(mirrors, copies int) {
		t.Helper()
		for _, n := range nodes {
			free, _ := volumedirtest.Free(t, string(n.cfg.Dir))
			volumedirtest.Shell(t, string(n.cfg.Dir), fmt.Sprint("fallocate ballast -l ", free-8<<20))
			n.giveWay(t.Context(), &p.replica, v)
			volumedirtest.Shell(t, string(n.cfg.Dir), "rm ballast; sync -f .")
		}
		sent, held := p.source.cfg.Dir.MirrorSlots(v, "n2").List(), p.cfg.Dir.ReplicaSlots(v).List()
		if len(sent) != mirrors || len(held) != copies {
			t.Fatalf("the source has %q, and the holder %q", sent, held)
		}
	}

	// The volume is lost, and it is not known which slot is whole.
	p.source.cfg.Agent = func() (Agent, error) { return nil, errors.New("it has stopped") }
	must(t, os.Rename(p.tree(0).Dir, p.tree(0).Dir+".lost"))
	for _, damage := range []string{"echo { > db.json", "rm db.json"} {
		volumedirtest.Shell(t, string(p.cfg.Dir)+"/.replicas", damage)
		leaves(1, 2)
	}

	p.source.cfg.Agent = p.cfg.Agent
	must(t, errors.Join(os.Rename(p.tree(0).Dir+".lost", p.tree(0).Dir), p.cfg.Dir.WriteHeld(&p.held)))
	leaves(0, 1)
	volumedirtest.RequireEqual(t, p.tree(0).Dir, p.copied(0))

	p.tree(0).Write("one", "9999")
	p.catchUp()
	p.catchUp()
}
