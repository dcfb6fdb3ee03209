// Package derive runs the command that upgrades packages in an artifact. The node's configuration names it for each
// compute driver, and the driver docker brings its own.
package derive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const defaultTimeout = 30 * time.Minute

// Command is a derive block of the node's configuration.
type Command struct {
	Args    []string // empty: the driver's own command
	Env     map[string]string
	Timeout time.Duration // 0: the default
}

// Request says what to derive.
type Request struct {
	Driver   string          `json:"driver"`
	Target   string          `json:"target"` // empty: any of the driver
	Parent   core.Artifact   `json:"parent"`
	Packages []patch.Upgrade `json:"packages"`
}

// input is what the command reads.
type input struct {
	Request
	Node      string            `json:"node"`
	Config    json.RawMessage   `json:"config,omitempty"` // of the target
	Directory string            `json:"directory"`
	Env       map[string]string `json:"env,omitempty"`
}

// Artifacts has the artifacts of this node's drivers.
type Artifacts interface {
	// Fetch gives an artifact to a target, from its source or from another node.
	Fetch(ctx context.Context, compute core.Compute, artifact core.Artifact) error
	// Export writes an artifact as the driver keeps it.
	Export(ctx context.Context, driver string, digest core.Digest, w io.Writer) error
	// ImportDerived gives a target what Export has written for another driver.
	ImportDerived(ctx context.Context, compute core.Compute, digest core.Digest, r io.Reader) error
	// PinDerived gives a target the result of the command.
	PinDerived(ctx context.Context, compute core.Compute, source string) (core.Digest, error)
}

// Runner derives artifacts on this node, one at a time.
type Runner struct {
	Node      string
	Dir       string             // the working directory of the command; it exists only while that runs
	Commands  map[string]Command // by driver
	Targets   []datadir.Target
	Drivers   func() []core.Driver
	Artifacts Artifacts
	Logger    hclog.Logger
}

// Types returns the types of packages that can be upgraded for a target; nil: all. The error says why none can.
func (r *Runner) Types(compute core.Compute) ([]string, error) {
	if _, err := r.findTarget(compute.Driver, compute.Target); err != nil {
		return nil, err
	}

	switch {
	case len(r.Commands[compute.Driver].Args) > 0:
		return nil, nil
	case compute.Driver == core.ImageDriver:
		return []string{"deb", "apk", "rpm"}, nil
	case r.borrowsEngine(compute.Driver):
		// Only the export of an image shows whether it has layers, so the error must serve for both kinds.
		types, err := r.Types(core.Compute{Driver: core.ImageDriver})
		if err != nil {
			return nil, fmt.Errorf("for a disk, as from Packer: %w. For an image from a Dockerfile: %w",
				r.lacksCommand(compute.Driver), err)
		}
		return types, nil
	}
	return nil, r.lacksCommand(compute.Driver)
}

func (r *Runner) lacksCommand(driver string) error {
	return fmt.Errorf("the configuration of the leader %s has no block derive %q with a command; %s",
		r.Node, driver, nodesettings.CommandHint("derive "+setting.Value(driver)))
}

func (r *Runner) findTarget(driver, name string) (datadir.Target, error) {
	for _, t := range r.Targets {
		if t.Kind == core.DriverCompute && t.Driver == driver && t.Name == cmp.Or(name, t.Name) {
			return t, nil
		}
	}
	return datadir.Target{}, fmt.Errorf("the leader derives, and %s has no target %s/%s; %s",
		r.Node, driver, cmp.Or(name, "*"), setting.NewTarget(core.DriverCompute, driver, name))
}

// Derive runs the command, and returns its result as a pinned artifact.
func (r *Runner) Derive(ctx context.Context, request Request) (core.Artifact, error) {
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return core.Artifact{}, err
	}
	defer func() { _ = os.RemoveAll(r.Dir) }() // the next start of the daemon deletes what remains

	work, driver := r.derive, request.Driver
	if r.borrowsEngine(driver) {
		work, driver = r.deriveInEngine, core.ImageDriver
	}

	timeout := cmp.Or(r.Commands[driver].Timeout, defaultTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it took longer than the timeout of %s", timeout))
	defer cancel()
	ctx, done := scanner.WithRoom(ctx, r.Dir)
	defer done()

	derived, err := work(ctx, request)
	if err != nil {
		return core.Artifact{}, cmp.Or(context.Cause(ctx), err)
	}
	return derived, nil
}

func (r *Runner) derive(ctx context.Context, request Request) (none core.Artifact, err error) {
	target, err := r.findTarget(request.Driver, request.Target)
	if err != nil {
		return none, err
	}
	request.Target = target.Name
	compute := core.Compute{Driver: target.Driver, Target: target.Name}
	if err := r.provideParent(ctx, compute, request.Parent); err != nil {
		return none, fmt.Errorf("fetch %s: %w", request.Parent.Source, err)
	}

	args, err := r.commandOf(request.Driver)
	if err != nil {
		return none, err
	}
	source, err := r.run(ctx, args, &input{
		Request: request, Node: r.Node, Config: target.Config, Directory: r.Dir, Env: r.Commands[request.Driver].Env,
	})
	if err != nil {
		return none, err
	}

	digest, err := r.Artifacts.PinDerived(ctx, compute, source)
	if err != nil {
		return none, fmt.Errorf("the command has printed %q: %w", source, err)
	}
	if digest == request.Parent.Digest {
		return none, errors.New("the command has changed nothing")
	}
	return core.Artifact{Source: source, Digest: digest}, nil
}

// provideParent gives the parent to the target. If that keeps it as a file, the command gets a copy.
func (r *Runner) provideParent(ctx context.Context, compute core.Compute, parent core.Artifact) error {
	if err := r.Artifacts.Fetch(ctx, compute, parent); err != nil {
		return err
	}
	keepsFiles := func(d core.Driver) bool {
		return d.Name == compute.Driver && d.Can(core.CapUploads) && !d.Can(core.CapContainers)
	}
	if !slices.ContainsFunc(r.Drivers(), keepsFiles) {
		return nil
	}

	file, err := os.Create(filepath.Join(r.Dir, "parent"))
	if err != nil {
		return err
	}
	return errors.Join(r.Artifacts.Export(ctx, compute.Driver, parent.Digest, file), file.Close())
}

// commandOf returns the configured command, or that of the driver's binary if it is still the accepted one.
func (r *Runner) commandOf(driver string) ([]string, error) {
	if args := r.Commands[driver].Args; len(args) > 0 {
		return args, nil
	}

	for _, d := range r.Drivers() {
		if d.Kind != core.DriverCompute || d.Name != driver {
			continue
		}
		digest, err := lockfile.Digest(d.Path)
		if err != nil {
			return nil, err
		}
		if string(digest) != "sha256:"+d.SHA256 {
			return nil, fmt.Errorf("%s on node %s has changed since the driver was started", d.Path, r.Node)
		}
		return []string{d.Path, "derive"}, nil
	}
	return nil, fmt.Errorf("node %s has no driver %s", r.Node, driver)
}
