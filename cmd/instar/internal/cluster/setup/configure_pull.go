package setup

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/sdk/kit/english"
)

// pull writes what was edited on the machines into the directory.
func (r *configurer) pull() error {
	var nodes []settings.Node
	for _, n := range r.nodes {
		nodes = append(nodes, n.Node)
	}
	pulled, err := r.dir.Pull(nodes, r.mask, r.c.Bool("overwrite"))
	if err != nil {
		return err
	}

	files, replaces := r.dir.Unsaved()
	result := configureResult{Nodes: []nodeResult{}, Files: files}
	isPending := r.printPull(pulled, files)
	conflicts := r.conflictsOf(pulled)
	switch {
	case r.c.Bool("plan") && conflicts != nil:
		return conflicts
	case r.c.Bool("plan"):
		return r.Show(r.c, result, func() error { return nil })
	}

	if replaces {
		if err := r.Confirm(r.c, "Replace these files, with their comments?"); err != nil {
			return err
		}
	}
	if err := r.dir.Save(); err != nil {
		return err
	}

	switch {
	case conflicts != nil:
		return conflicts
	case isPending:
		return r.Done(r.c, result, "%s has the edits of %s, and keeps its own changes. To apply these: %s",
			r.dir.Path, nodeNames(r.nodes), r.commandLine("", r.listed...))
	}
	return r.Done(r.c, result, "%s has the settings of %s, without their comments", r.dir.Path, nodeNames(r.nodes))
}

// printPull shows what the directory gets. It reports whether that has changes that a machine lacks.
func (r *configurer) printPull(pulled settings.Pulled, files []string) (isPending bool) {
	for _, merged := range pulled.Nodes {
		if len(merged.Taken) > 0 {
			r.Say("%s   edited on the machine\n", r.Style.Bold(merged.Node))
			r.printDiffs(r.mask.Show(merged.Taken))
		}

		var paths []string
		for _, c := range merged.Pending {
			paths = append(paths, table.Clean(c.Setting().Path()))
		}
		if len(paths) > 0 {
			isPending = true
			r.Say("%s   not applied yet, and kept: %s\n", r.Style.Bold(merged.Node), english.Some(paths, 5))
		}
	}

	for _, file := range files {
		r.Say("  write %s\n", file)
	}
	for _, path := range pulled.Credentials {
		r.Say("    %s = on_machine, because it may be a credential\n", table.Clean(path))
	}
	r.printUnlisted()
	return isPending
}

// conflictsOf returns an error that names each conflict with its line, or nil.
func (r *configurer) conflictsOf(pulled settings.Pulled) error {
	var lines []string
	for i, merged := range pulled.Nodes {
		for j, d := range r.mask.Show(merged.Conflicts) {
			c := merged.Conflicts[j]
			place := r.dir.PlaceOf(r.nodes[i].Node, settings.Change{Before: c.After, After: c.Before})
			lines = append(lines, table.Clean(fmt.Sprintf("%s: %s is %s here, and %s on %s",
				place, d.Path, cmp.Or(d.Old, "not set"), cmp.Or(d.New, "not set"), merged.Node)))
		}
	}
	if len(lines) == 0 {
		return nil
	}

	return ui.Failed("the directory and the machines conflict in %s:\n  %s",
		english.Count(len(lines), "setting"), strings.Join(lines, "\n  ")).
		WithHint("to take the values of the machines: %s\nto apply those of the directory: %s",
			r.commandLine("-pull -overwrite", r.listed...), r.commandLine("-overwrite", r.listed...))
}
