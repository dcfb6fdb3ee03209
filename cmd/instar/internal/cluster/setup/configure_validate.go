package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/cmd/internal/trial"
)

// validateScript prints the problems of the configuration on standard input.
const validateScript = `dir=$(mktemp -d /run/instar-validate-XXXXXXXX); trap 'rm -rf "$dir"' EXIT; trap '' HUP PIPE
cd /; cat >"$dir/instard.hcl"; instard try -check "$dir/instard.hcl"`

// validatedLine matches a place in the file of validateScript.
var validatedLine = regexp.MustCompile(`/run/instar-validate-\w+/instard\.hcl:(\d+)\S* `)

func (r *configurer) validateAll(ctx context.Context, pending []*nodeChange) error {
	var refused refusals
	for _, n := range pending {
		refused.add(n, r.validate(ctx, n))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	if len(refused) == 0 && len(pending) > 0 {
		r.Say("valid on %s\n", nodeNames(pending))
	}
	return refused.err()
}

// validate sends a machine the drivers of its new configuration, and lets it check both.
func (r *configurer) validate(ctx context.Context, n *nodeChange) error {
	binaries, err := r.supplyBinaries(ctx, n)
	if err != nil {
		return err
	}

	out, err := r.shell.Run(ctx, n.destination,
		remote.Script{Title: "validate the configuration", Text: validateScript, Input: bytes.NewReader(n.wantedText)})
	if err != nil {
		return err
	}
	var problems []trial.Problem
	if err := json.Unmarshal([]byte(out), &problems); err != nil {
		return fmt.Errorf("read the result of the validation: %w", err)
	}

	for _, problem := range problems {
		err = errors.Join(err, r.locate(n, problem))
	}
	if err != nil {
		return err
	}

	if err := r.checkServicesFit(ctx, n, binaries); err != nil {
		return err
	}
	if err := r.checkStranded(ctx, n); err != nil {
		return err
	}
	return r.printNamedFiles(ctx, n)
}

// locate gives a problem its line in the directory, and removes credentials from it.
func (r *configurer) locate(n *nodeChange, problem trial.Problem) error {
	message := r.mask.Scrub(problem.Message, slices.Concat(n.Current, n.wanted))
	if match := validatedLine.FindStringSubmatch(message); match != nil && problem.Line == 0 {
		problem.Line, _ = strconv.Atoi(match[1]) // it has only digits
		message = validatedLine.ReplaceAllString(message, "")
	}

	if place, known := n.origins[problem.Line]; known {
		return place.Errorf("%s", message)
	}
	if s := settings.Blame(n.changes, problem.Message); s != nil {
		return s.Errorf("%s", message)
	}
	return errors.New(message)
}

// checkServicesFit refuses a new binary that could not replace the instances or routes of a service.
func (r *configurer) checkServicesFit(ctx context.Context, n *nodeChange, binaries []string) error {
	if !n.hasState() || r.c.Bool("force") {
		return nil
	}

	for i, pin := range n.wanted.Pins() {
		if runsPin(n.Name, pin, r.mask) {
			continue
		}
		script := n.command("driver", "fits", "-data-dir", n.config.dataDir, binaries[i])
		script.Title = "check the driver against the services"
		if _, err := r.shell.Run(ctx, n.destination, script); err != nil {
			return pin.Errorf("%w", err)
		}
	}
	return nil
}

// printNamedFiles warns of files that new settings name, and that the machine lacks. Some are read only much later.
func (r *configurer) printNamedFiles(ctx context.Context, n *nodeChange) error {
	var files []string
	for _, c := range n.changes {
		if c.After == nil {
			continue
		}
		name, values := c.After.Name, c.After.Strings()
		namesFile := strings.HasSuffix(name, "_file") || slices.Contains([]string{"command", "root", "kubeconfig"}, name)
		if namesFile && len(values) > 0 && path.IsAbs(values[0]) {
			files = append(files, values[0])
		}
	}
	if len(files) == 0 {
		return nil
	}

	out, err := r.shell.Run(ctx, n.destination,
		remote.Script{Title: "look for files", Text: `for f; do [ -e "$f" ] || printf '%s\n' "$f"; done`, Args: files})
	for file := range strings.Lines(out) {
		r.Say("%s: %s lacks %s; this command sends only settings and drivers\n",
			r.Style.Warn("warning"), n.Name, table.Clean(strings.TrimSpace(file)))
	}
	return err
}
