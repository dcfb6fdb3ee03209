package simulate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// A half-broken node keeps its instard, but a link, a disk, DNS or a process of it fails.

// partialFaults take the place of an isolation in a history.
var partialFaults = []operation{
	{name: "cut-link", cause: (*world).cutLink},
	{name: "deafen", cause: (*world).deafen},
	{name: "drop-large", cause: (*world).dropLarge},
	{name: "flap", cause: (*world).flap},
	{name: "stop-relay", cause: stopping("instar-traffic-relay")},
	{name: "stop-drivers", cause: stopping("instar-compute-process", "instar-traffic-proxy")},
	{name: silentDNS, cause: (*world).silenceDNS},
	{name: frozenDisk, cause: (*world).freezeDisk},
	{name: readOnlyDisk, cause: (*world).abortDisk},
}

const (
	silentDNS    = "silence-dns"
	frozenDisk   = "freeze-disk"
	readOnlyDisk = "abort-disk"

	// halfBroken is the fault of a node that heal need not start again.
	halfBroken = "half-broken"
)

// withPartialFaults lets a node of a cluster break in part: instead of most isolations, and once more in the middle of
// the history. It draws from a stream of its own, so a seed keeps its commands.
func withPartialFaults(h History, seed uint64) History {
	random := rand.New(rand.NewPCG(seed, 1))
	draw := func() string { return partialFaults[random.IntN(len(partialFaults))].name }

	for i, s := range h.Steps {
		if s.Words[0] == "isolate" && random.IntN(3) > 0 {
			h.Steps[i] = parseStep(draw() + " " + s.Words[1])
		}
	}

	// This one lasts until instar has acted on it. Two steps meet the fault before that, and one afterwards.
	at := 1 + random.IntN(len(h.Steps)-4)
	h.Steps = slices.Insert(h.Steps, at+3, parseStep("heal"))
	h.Steps = slices.Insert(h.Steps, at+2, parseStep("sleep 35s"))
	h.Steps = slices.Insert(h.Steps, at, parseStep("heal"), parseStep(fmt.Sprintf("%s n%d", draw(), 1+random.IntN(3))))
	return h
}

// prepareFaults gives the nodes what the faults of a history break. Call it before they start.
func (w *world) prepareFaults(ctx context.Context, h History) (err error) {
	has := func(fault string) bool {
		return slices.ContainsFunc(h.Steps, func(s Step) bool { return s.Words[0] == fault })
	}

	if has(silentDNS) {
		w.names, err = w.lab.ServeNames(ctx)
	}
	w.hasBadDisks = has(frozenDisk) || has(readOnlyDisk)
	return err
}

// mountBadDisks puts the volumes of each node on a disk that can hang.
func (w *world) mountBadDisks(ctx context.Context) error {
	for i := range w.nodes {
		disk, err := lab.MountDisk(ctx, w.file(nodeNames[i]+".img"), w.disk(i))
		if err != nil {
			return err
		}
		w.badDisks = append(w.badDisks, disk)
	}
	return nil
}

// breakPart causes a partial fault. Its cause returns what ends it, beside the healing of all links.
func (w *world) breakPart(name string, cause func(i int) (repair func(context.Context) error, _ error)) error {
	return w.strike(name, halfBroken, func(i int) error {
		repair, err := cause(i)
		if repair != nil {
			w.repairs = append(w.repairs, repair)
		}
		return err
	})
}

func (w *world) repairParts(ctx context.Context) (err error) {
	for _, repair := range w.repairs {
		err = errors.Join(err, repair(ctx))
	}
	w.repairs = nil
	return err
}

// nextHost returns the host of the node after one.
func (w *world) nextHost(i int) int { return (i+1)%len(w.nodes) + 1 }

func (w *world) cutLink(ctx context.Context, name string) error {
	return w.strike(name, halfBroken, func(i int) error { return w.lab.Part(ctx, i+1, w.nextHost(i)) })
}

func (w *world) deafen(ctx context.Context, name string) error {
	return w.strike(name, halfBroken, func(i int) error { return w.lab.Cut(ctx, w.nextHost(i), i+1) })
}

func (w *world) dropLarge(ctx context.Context, name string) error {
	return w.strike(name, halfBroken, func(i int) error { return w.lab.DropLarge(ctx, i+1, 1000) })
}

// flap unplugs a node for six of every nine seconds.
func (w *world) flap(ctx context.Context, name string) error {
	return w.breakPart(name, func(i int) (func(context.Context) error, error) {
		flapping, stop := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() {
			var err error
			for err == nil && flapping.Err() == nil {
				err = w.lab.Unplug(ctx, i+1, true)
				_ = retry.Pause(flapping, 6*time.Second) // the loop sees its end
				err = errors.Join(err, w.lab.Unplug(ctx, i+1, false))
				_ = retry.Pause(flapping, 3*time.Second)
			}
			ended <- err
		}()

		return func(context.Context) error {
			stop()
			return <-ended
		}, nil
	})
}

// hasFlappingNode reports whether instar still avoids a node that has flapped. It does so for a minute after the
// repair, and a hint that needs the node may fail until then.
func (w *world) hasFlappingNode(ctx context.Context) bool {
	nodes, err := w.api().NodeViews(ctx, client.List{})
	return err == nil && slices.ContainsFunc(nodes.Items, func(n core.NodeView) bool {
		return n.Status != nil && n.Status.Flapping
	})
}

func stopping(programs ...string) func(*world, context.Context, string) error {
	return func(w *world, ctx context.Context, name string) error {
		return w.breakPart(name, func(i int) (func(context.Context) error, error) {
			stopped, err := w.lab.Stop(ctx, i+1, programs...)
			return func(context.Context) error {
				stopped.Continue()
				return nil
			}, err
		})
	}
}

// silenceDNS hits all nodes, but the operator avoids only one.
func (w *world) silenceDNS(_ context.Context, name string) error {
	return w.breakPart(name, func(int) (func(context.Context) error, error) {
		w.names.SetSilent(true)
		return func(context.Context) error {
			w.names.SetSilent(false)
			return nil
		}, nil
	})
}

func (w *world) freezeDisk(ctx context.Context, name string) error {
	return w.breakPart(name, func(i int) (func(context.Context) error, error) {
		return func(context.Context) error {
			w.badDisks[i].Thaw()
			return nil
		}, w.badDisks[i].Freeze(ctx)
	})
}

// abortDisk makes a disk read-only. That ends only with a restart of its machine.
func (w *world) abortDisk(ctx context.Context, name string) error {
	return w.breakPart(name, func(i int) (func(context.Context) error, error) {
		return func(ctx context.Context) error {
			w.faults[i] = "vanish"
			if err := w.powerOff(ctx, i); err != nil {
				return err
			}
			return w.badDisks[i].Repair(ctx)
		}, w.badDisks[i].Abort(ctx)
	})
}
