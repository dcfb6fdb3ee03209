// Package deploytest has the parts with which tests make an engine.
package deploytest

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// Config returns the configuration of an engine with Drivers, and without keys for secrets. A test replaces the parts
// that it is about.
func Config(st *state.State) deploy.Config {
	return deploy.Config{State: st, DataDir: "/nonexistent", Drivers: Drivers{}, Secrets: noKeys{}, Now: time.Now}
}

// Drivers pin every artifact, find no signatures, and accept every workload.
type Drivers struct{}

// Resolve implements deploy.Drivers. The digest is that of the source's name.
func (Drivers) Resolve(_ context.Context, _ core.Compute, a core.Artifact) (core.Artifact, error) {
	a.Digest = core.DigestBytes([]byte(a.Source))
	return a, nil
}

// Signatures implements deploy.Drivers.
func (Drivers) Signatures(context.Context, core.Compute, core.Artifact) ([]core.Signature, error) {
	return nil, nil
}

// CheckWorkload implements deploy.Drivers.
func (Drivers) CheckWorkload(context.Context, string, string, *core.Spec) error { return nil }

// noKeys refuses every value.
type noKeys struct{}

var errNoKeys = core.Errorf(core.CodeUnsupported, "this test has no keys for secrets")

// Seal implements secrets.Sealer.
func (noKeys) Seal(context.Context, *core.SecretValue, []byte) error { return errNoKeys }

// Open implements secrets.Sealer.
func (noKeys) Open(context.Context, *core.SecretValue) ([]byte, error) { return nil, errNoKeys }

// Voters returns the voters of a cluster without Raft: all members with that role.
func Voters(st *state.State) func() ([]string, error) {
	return func() (names []string, _ error) {
		for name, m := range state.Members.All(st.View()) {
			if m.Role == core.RoleVoter {
				names = append(names, name)
			}
		}
		return names, nil
	}
}
