package machine

import (
	"context"
	"encoding/json"
	"runtime"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// checkEvery is how often the machine is checked without a change.
	checkEvery = time.Minute
	// quiet is the time for which the package databases must be unchanged before they are read.
	quiet = 5 * time.Second
	// poll is how often a running command is checked.
	poll = 500 * time.Millisecond
)

// SBOMs makes the SBOM of a machine; core/feature/patching/sbom implements it.
type SBOMs interface {
	MakeMachine(ctx context.Context, machine *core.Machine, gather func(dir string) (core.Digest, error)) error
}

// Config configures a Reporter.
type Config struct {
	Node  string
	State *state.State
	SBOMs SBOMs
	Root  string // the root of the machine's file system; default /
	// Command is the update command, which must end within Timeout; nil: there is none.
	Command []string
	Timeout time.Duration
	// Runner is a command line that calls Supervise. The directory is appended to it. Its process continues when this
	// one ends.
	Runner []string
	Dir    string // has the files with which Runner and this process communicate
	// Leave transfers the floating addresses and the leadership of the cluster, if this node has them.
	Leave func()
	// IsStopping reports whether the machine shuts down.
	IsStopping func() bool
	Now        func() time.Time
	Logger     hclog.Logger
}

// Reporter reports this node's machine to the cluster, and runs the update command when a patch requests it.
type Reporter struct {
	Config
	log hclog.Logger

	known     facts
	signature string    // of the package databases when known was read
	changed   string    // a newer signature, which must stay the same for quiet
	since     time.Time // when changed was first seen

	settle, restart time.Duration // restartDelay and neededRestartDelay, or shorter in tests
}

// New returns a Reporter.
func New(config Config) *Reporter {
	if config.Root == "" {
		config.Root = "/"
	}
	return &Reporter{
		Config: config, log: config.Logger.Named("machine"), settle: restartDelay, restart: neededRestartDelay,
	}
}

// Run runs until ctx ends, and returns its error.
func (r *Reporter) Run(ctx context.Context) error { return r.State.RunUnfrozen(ctx, r.run) }

func (r *Reporter) run(ctx context.Context, view func() *state.View) error {
	watch := r.State.Watch(core.KindPatch, core.KindCluster)
	defer watch.Stop()
	again := retry.Backoff{First: time.Second, Most: checkEvery}
	for {
		wait, err := r.round(ctx, view())
		if err != nil && ctx.Err() == nil {
			wait = again.Next()
			r.log.Debug("cannot report the machine now, retrying", "in", wait, "error", err)
		} else {
			again.Reset()
		}
		if err := watch.WaitAny(ctx, wait); err != nil {
			return err
		}
	}
}

// round checks the machine once, and returns the pause until the next round.
func (r *Reporter) round(ctx context.Context, view *state.View) (time.Duration, error) {
	if !state.HasLevel(view, core.LevelDelivery) {
		return checkEvery, nil
	}
	run, runs, err := r.advanceCommand(ctx, view)
	if err != nil {
		return 0, err
	}
	if runs {
		return poll, r.publish(ctx, run)
	}
	before, _ := state.Machines.Get(view, r.Node)
	ended := run != nil && (before.Run == nil || before.Run.Patch != run.Patch || before.Run.Ended.IsZero())
	programs := ownPrograms()
	wait := r.readMachine(ended, programs)
	if err := r.publish(ctx, nil); err != nil {
		return 0, err
	}
	now := r.describe(&before, run)
	err = r.SBOMs.MakeMachine(ctx, &now, func(dir string) (core.Digest, error) {
		return copyPackages(r.Root, dir, programs...)
	})
	if core.CodeOf(err) == core.CodeConflict {
		r.signature = "" // the packages have changed again
		return quiet, nil
	}
	if err == nil && ended { // the end is reported after the new packages, so that the leader never judges by the old ones
		err = r.publish(ctx, run)
	}
	return wait, err
}

// readMachine updates the known facts of the machine, and returns the pause until the next call. It waits until package
// managers have made no changes for quiet, unless now is true.
func (r *Reporter) readMachine(now bool, programs []program) time.Duration {
	is := databaseSignature(r.Root, programs...)
	if is != r.signature && r.signature != "" && !now {
		if is != r.changed {
			r.changed, r.since = is, time.Now()
		}
		if left := quiet - time.Since(r.since); left > 0 {
			return left
		}
	}
	known, err := readFacts(r.Root, is != r.signature, r.known, programs...)
	if err != nil {
		r.log.Warn("cannot read the packages of this machine", "error", err)
		return checkEvery
	}
	r.known, r.signature = known, is
	return checkEvery
}

// describe returns the machine's object with the known facts and a run of the command; nil: the run in before.
func (r *Reporter) describe(before *core.Machine, run *core.MachineRun) core.Machine {
	m := core.Machine{
		Format: core.Format, Node: r.Node, System: r.known.system, Kernel: r.known.kernel, Restart: r.known.restart,
		Architecture: runtime.GOARCH,
		Broken:       r.known.broken,
		Packages:     r.known.packages, Before: before.Before, Run: run,
	}
	if len(r.Command) > 0 {
		m.Timeout = core.Duration(r.Timeout)
	}
	if run == nil {
		m.Run = before.Run
	}
	return m
}

// publish writes the machine's object if it has changed.
func (r *Reporter) publish(ctx context.Context, run *core.MachineRun) error {
	write := func(r2 state.Reader) (core.Machine, bool) {
		before, there := state.Machines.Get(r2, r.Node)
		now := r.describe(&before, run)
		if _, assessed := state.Assessments.Get(r2, before.Bill()); before.Packages != now.Packages &&
			(assessed || before.Before == "") {
			now.Before = before.Packages
		}
		if run == nil && isRepaired(r2, &before, &now) {
			now.Run = nil
		}
		return now, !there || !isEqual(&before, &now)
	}
	if _, differs := write(r.State.View()); !differs {
		return nil
	}
	_, err := r.State.Update(ctx, core.VerbMachineReport.By("agent:"+r.Node, ""), func(tx *state.Tx) error {
		if now, differs := write(tx); differs {
			state.Machines.Put(tx, r.Node, now)
		}
		return nil
	})
	return err
}

// isRepaired reports whether the packages of a machine were changed or mended in another way after its update has
// failed. That ends the problem, because no later patch may need this machine.
func isRepaired(r state.Reader, before, now *core.Machine) bool {
	if before.Run == nil || before.Run.Failure == nil || now.Broken != "" {
		return false
	}
	if patch, exists := state.Patches.Get(r, before.Run.Patch); exists && !patch.State.Over() {
		return false // the leader has not read the failure yet
	}
	return before.Packages != now.Packages || before.Broken != ""
}

// isEqual reports whether two machines have the same JSON.
func isEqual(a, b *core.Machine) bool {
	one, errOne := json.Marshal(a)
	two, errTwo := json.Marshal(b)
	return errOne == nil && errTwo == nil && string(one) == string(two)
}
