// Package startable finds the services that the settings of a node do not let start again. Their instances go on
// running, so nothing else would show that before the next crash.
//
// It asks the question of a plan again: does the node allow the volumes, and does the driver accept the declaration?
// Read selects the services for settings that are not in use yet, and a Watcher checks those with which a node has
// started.
package startable

import (
	"context"

	"github.com/instarhq/instar/core"
)

// Checker checks declarations with the settings and the drivers of a node. An empty node means this one.
type Checker interface {
	CheckWorkload(ctx context.Context, node, service string, spec *core.Spec) error
}

// Workload is a revision that a node may have to start.
type Workload struct {
	Service string
	Spec    core.Spec
	// IsBound: no other node could start it, because of its data or its constraints.
	IsBound bool
}

// Check returns an error with core.CodeInvalid if a target refuses the workload. Any other error leaves that unknown.
func (w *Workload) Check(ctx context.Context, checker Checker, target string) error {
	spec := w.Spec
	spec.Compute.Target = target
	spec.Names = nil // no setting decides whether they work
	return checker.CheckWorkload(ctx, "", w.Service, &spec)
}

// Needs reports whether a service may have to start instances of a revision.
func Needs(svc *core.Service, revision int) bool {
	isCurrent := revision == svc.Active || revision == svc.Revision
	return isCurrent && revision != 0 && !svc.Deleting
}
