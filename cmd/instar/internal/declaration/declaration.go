// Package declaration reads the declarations that a command line names.
package declaration

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/deploy/modules"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
)

// DefaultFile is read if a command line names no declarations.
const DefaultFile = "instar.hcl"

// Flags are the flags of commands that read declarations.
func Flags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "var", Usage: "set a variable: -var version=2 (may be repeated)"},
		&cli.StringSliceFlag{Name: "var-file", Usage: "read variables from a file (may be repeated)"},
	}
}

// Drivers finds driver descriptions that the cluster has published.
type Drivers []core.DriverView

// Driver implements spec.Schemas.
func (p Drivers) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	for i := range p {
		if p[i].Driver.Kind == kind && p[i].Driver.Name == name {
			return p[i].Driver, true
		}
	}
	return core.Driver{}, false
}

// FetchDrivers reads every page of the published drivers.
func FetchDrivers(ctx context.Context, c *client.Client) (Drivers, error) {
	return connect.All(ctx, c.Drivers, client.List{})
}

// Evaluate reads the declarations that the command line names. Without schemas, driver blocks are not checked.
func Evaluate(u *ui.UI, c *cli.Context, schemas spec.Schemas) (core.Set, error) {
	paths := c.Args().Slice()
	if len(paths) == 0 {
		if _, err := os.Stat(DefaultFile); err != nil {
			return core.Set{}, ui.Usage("expected a file or directory with declarations, or %s in this folder", DefaultFile).
				WithHint("%s shop.hcl; instar init writes a first declaration", c.Command.HelpName)
		}
		paths = []string{DefaultFile}
	}
	variables, err := Variables(c)
	if err != nil {
		return core.Set{}, err
	}

	read, err := EvaluateWith(c, schemas, variables, func() (*spec.Sources, hcl.Diagnostics) { return spec.Load(paths) })
	if err != nil {
		return core.Set{}, err
	}
	if err := read.Report(u, c); err != nil {
		return read.Set, err
	}

	u.SayWarnings(modules.Updates(slices.Collect(maps.Keys(read.sources.Files()))))
	return read.Set, nil
}

// Evaluated is a set with the diagnostics about its files.
type Evaluated struct {
	Set         core.Set
	Diagnostics hcl.Diagnostics
	sources     *spec.Sources
}

// EvaluateWith evaluates the files that load returns, and prints nothing. Its only error is that of a signal.
func EvaluateWith(
	c *cli.Context, schemas spec.Schemas, variables map[string]string, load func() (*spec.Sources, hcl.Diagnostics),
) (Evaluated, error) {
	options := spec.Options{
		Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(), Schemas: schemas,
	}

	// Parsing and evaluating cannot be cancelled, but a signal must end the client.
	done := make(chan Evaluated, 1)
	go func() {
		var read Evaluated
		read.sources, read.Diagnostics = load()
		if !read.Diagnostics.HasErrors() {
			set, more := read.sources.Evaluate(options)
			read.Set, read.Diagnostics = set, read.Diagnostics.Extend(more)
		}
		done <- read
	}()

	select {
	case read := <-done:
		return read, nil
	case <-c.Done():
		return Evaluated{}, c.Err()
	}
}

// Report prints the diagnostics, and fails if they have errors.
func (e Evaluated) Report(u *ui.UI, c *cli.Context) error {
	if len(e.Diagnostics) > 0 {
		if err := u.Diagnose(c, e.sources, e.Diagnostics); err != nil {
			return err
		}
	}
	if e.Diagnostics.HasErrors() {
		return ui.ErrReported
	}
	return nil
}

// Variables reads the flags -var.
func Variables(c *cli.Context) (map[string]string, error) {
	variables := map[string]string{}
	for _, v := range c.StringSlice("var") {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return nil, ui.Usage("-var %q has no value", v).WithHint("write -var NAME=VALUE")
		}
		variables[name] = value
	}
	return variables, nil
}
