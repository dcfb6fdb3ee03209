package compliance

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// Contents returns a function that returns the vulnerabilities of a service's artifact. Policies call it only if they
// need them. Revision 0 is one that is not stored yet.
func Contents(r state.Reader, service string, revision int, spec *core.Spec, now time.Time) func() policy.Contents {
	return func() policy.Contents {
		artifact := vulnerabilities.ArtifactOf(service, revision, spec)
		open, unknown := vulnerabilities.Open(r, &artifact, now)
		return policy.Contents{Open: open, Unknown: unknown, Blocked: vulnerabilities.Blocked(r, &artifact, now)}
	}
}

// PatchedAway returns the built-in policy that refuses blocked artifacts. It is in force as soon as there is one.
func PatchedAway(r state.Reader) (core.Policy, bool) {
	for _, first := range state.Blocked.All(r) {
		spec := core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{Name: "patched"}}
		return core.Policy{
			Format: core.Format, Name: core.PolicyPatched, Version: 1, Spec: spec, Declared: first.Since, By: "instar",
		}, true
	}
	return core.Policy{}, false
}

// BlockArtifact blocks an artifact that was replaced because of vulnerabilities: no change can deploy it again without
// an exception. It adds to the vulnerabilities for which the artifact was blocked before. It belongs into the
// transaction that ends the patching of a service.
func BlockArtifact(tx *state.Tx, b *core.BlockedArtifact) {
	id := core.BillID(b.Driver, b.Digest)
	blocked := *b
	blocked.Format = core.Format
	if before, is := state.Blocked.Get(tx, id); is {
		blocked.Since, blocked.By = before.Since, before.By
		blocked.Vulnerabilities = append(append([]string(nil), before.Vulnerabilities...), b.Vulnerabilities...)
	}
	blocked.Vulnerabilities = sortUnique(blocked.Vulnerabilities)
	state.Blocked.Put(tx, id, blocked)
	MarkChanged(tx, b.Since)
}

func sortUnique(ids []string) []string {
	slices.Sort(ids)
	return slices.Compact(ids)
}
