package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// halfBroken is a database with automatic failover, whose machines get one lasting fault after the other.
type halfBroken struct {
	*harness.Replicated
	volumeDisks []harness.Disk
	random      *rand.Rand
	// hasOldMember: one member has the last release. It takes no detour and gives no way, so any fault may cause a
	// failover, but none may cause two writers.
	hasOldMember bool
}

// lastingFault breaks a part of a machine for longer than a fence lasts, and repairs it.
type lastingFault struct {
	name string
	// mayMove: the volume may fail over if the fault hits its own node.
	mayMove bool
	run     func(h *halfBroken, at int)
}

var lastingFaults = []lastingFault{
	{"the disk of its volumes hangs", true, func(h *halfBroken, at int) { h.freeze(h.volumeDisks[at]) }},
	{"the disk of its volumes is read-only", true, func(h *halfBroken, at int) {
		h.volumeDisks[at].Abort()
		h.pause(time.Minute)
		h.Vanish(at)
		h.volumeDisks[at].Repair()
		harness.FailOn(h.T, h.Nodes[at].StartAgain(h.Ctx))
	}},
	{"DNS is silent", false, func(h *halfBroken, _ int) {
		h.DNS.SetSilent(true)
		h.pause(time.Minute)
		h.DNS.SetSilent(false)
	}},
	{"the disk of its store hangs", true, func(h *halfBroken, at int) {
		h.freeze(harness.DataDisk(h.T, h.Nodes[at]))
		waittest.Until(h.T, "instard has exited", func() bool { return !h.Nodes[at].Running() })
		harness.FailOn(h.T, h.Nodes[at].StartAgain(h.Ctx))
	}},
	{"it is cut off", true, func(h *halfBroken, at int) { h.cutFor(time.Minute, h.Hosts.Isolate(h.Ctx, at+1)) }},
	{"it flaps", true, func(h *halfBroken, at int) {
		for range 3 {
			h.cutFor(16*time.Second, h.Hosts.Isolate(h.Ctx, at+1))
			h.pause(6 * time.Second)
		}
	}},
	{"one of its links is cut", false, func(h *halfBroken, at int) {
		h.cutFor(time.Minute, h.Hosts.Part(h.Ctx, at+1, h.otherThan(at)+1))
	}},
	{"one node does not hear it", false, func(h *halfBroken, at int) {
		h.cutFor(time.Minute, h.Hosts.Cut(h.Ctx, at+1, h.otherThan(at)+1))
	}},
	{"its large packets are dropped", false, func(h *halfBroken, at int) {
		h.cutFor(time.Minute, h.Hosts.DropLarge(h.Ctx, at+1, 1000))
	}},
	{"its relay is stopped", false, func(h *halfBroken, at int) { h.stop(at, "instar-traffic-relay") }},
	{"its compute driver is stopped", false, func(h *halfBroken, at int) { h.stop(at, "instar-compute-process") }},
}

func (h *halfBroken) pause(d time.Duration) { harness.FailOn(h.T, retry.Pause(h.Ctx, d)) }

func (h *halfBroken) otherThan(at int) int { return (at + 1 + h.random.IntN(2)) % len(h.Nodes) }

func (h *halfBroken) cutFor(length time.Duration, cutErr error) {
	harness.FailOn(h.T, cutErr)
	h.pause(length)
	harness.FailOn(h.T, h.Hosts.Heal(h.Ctx))
}

func (h *halfBroken) freeze(disk harness.Disk) {
	disk.Freeze()
	h.pause(time.Minute)
	disk.Thaw()
}

// stop stops the processes of a program on one host for 45 s.
func (h *halfBroken) stop(at int, program string) {
	stopped, err := h.Hosts.Stop(h.Ctx, at+1, program)
	defer stopped.Continue()
	if err != nil || len(stopped) == 0 {
		h.T.Fatalf("%s does not run on %s: %v", program, h.Names[at], err)
	}
	h.pause(45 * time.Second)
}

// awaitHealed waits until no problem of a node is left, and no failover runs.
func (h *halfBroken) awaitHealed() core.VolumeView {
	harness.FailOn(h.T, waittest.Poll(h.Ctx, harness.Patience, "the cluster has healed", func() error {
		h.pause(time.Second) // each attempt asks other nodes
		page, err := h.Nodes[h.At].API.Problems(h.Ctx, "")
		isOfNode := func(p core.Risk) bool {
			return p.Service == "" && p.Severity != core.SeverityNotice && p.Code != core.ProblemSettingsDiffer
		}
		if slices.ContainsFunc(page.Items, isOfNode) {
			return fmt.Errorf("the problems are %+v", page.Items)
		}
		return err
	}))

	h.AwaitCopies()
	return h.AwaitVolume("no failover runs", func(v *core.VolumeView) bool { return v.Move == nil || !v.Move.IsActive() })
}

// round causes one fault, and lets the clients judge it by their own list of rows.
func (h *halfBroken) round() {
	fault, at := lastingFaults[h.random.IntN(len(lastingFaults))], h.random.IntN(len(h.Nodes))
	clerks := h.StartClerks()
	home, _ := h.AwaitCopies()
	process, began := h.Process(home), time.Now()
	leader, err := h.Leader(h.Ctx)
	harness.FailOn(h.T, err)
	h.T.Logf("%s: %s; %s leads, and %s has the volume", h.Names[at], fault.name, h.Names[leader], h.Names[home])

	fault.run(h, at)
	volume := h.awaitHealed()
	isOwnFault := fault.mayMove && at == home
	if !isOwnFault && !h.hasOldMember && h.Process(home) != process {
		h.T.Fatal("the database on a healthy node was killed")
	}

	kept := time.Now()
	if move := volume.Move; move != nil && move.State == core.VolumeMoved && move.Ended.After(began) {
		kept = move.Failover.Taken
	}
	h.T.Logf("%d of %d writes are lost", len(clerks.Judge(kept)), len(clerks.Receipts))
}

// TestHalfBrokenAtRandom draws lasting faults. HALF_BROKEN_FOR is its duration, and HALF_BROKEN_SEED repeats a run.
func TestHalfBrokenAtRandom(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	length, lengthErr := time.ParseDuration(cmp.Or(os.Getenv("HALF_BROKEN_FOR"), "3m"))
	seed, seedErr := strconv.ParseUint(cmp.Or(os.Getenv("HALF_BROKEN_SEED"), "0"), 10, 64)
	harness.FailOn(t, errors.Join(lengthErr, seedErr))
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("HALF_BROKEN_SEED=%d", seed)

	// A cluster of the harness has a time limit, so a long run takes several, one after the other.
	const perCluster = 3 * time.Minute
	const mixed = "with the last release"
	old := filepath.Join(releasedBinaries(t), "instard")
	for end := time.Now().Add(length); time.Now().Before(end) && !t.Failed(); seed++ {
		play := func(stream uint64, hasOldMember bool) func(*harness.Replicated) {
			return func(r *harness.Replicated) {
				h := &halfBroken{Replicated: r, random: rand.New(rand.NewPCG(seed, stream)), hasOldMember: hasOldMember}
				for i := range r.Nodes {
					h.volumeDisks = append(h.volumeDisks, harness.MountDisk(r.T, r.Volumes(i, "")))
				}
				r.Deploy(harness.AutomaticFailover)
				for began := time.Now(); time.Since(began) < min(perCluster, length); {
					h.round()
				}
			}
		}

		harness.SideBySide(t, map[string]func(*harness.Replicated){
			"first": play(1, false), "second": play(2, false), mixed: play(3, true),
		}, harness.MountDataDirs, harness.WithHostNames, func(t *testing.T, o *node.ClusterOptions) {
			if strings.Contains(t.Name(), strings.ReplaceAll(mixed, " ", "_")) {
				runFirstBy(old, o)
			}
		})
	}
}

// runFirstBy gives the first node another instard. It must found the cluster, because it could not join a newer one.
func runFirstBy(instard string, o *node.ClusterOptions) {
	enter := o.Wrap
	o.Wrap = func(i int, command []string) []string {
		if i == 1 && filepath.Base(command[0]) == "instard" {
			command = append([]string{instard}, command[1:]...)
		}
		return enter(i, command)
	}
}
