package deploy

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/state"
)

// finder finds the same signatures for every artifact.
type finder struct {
	pinned
	found []core.Signature
	err   error
	asked int
}

func (f *finder) Signatures(context.Context, core.Compute, core.Artifact) ([]core.Signature, error) {
	f.asked++
	return f.found, f.err
}

// signedBy is a policy that wants the signature of a new key, and a signature of an artifact by it.
func signedBy(t *testing.T, artifact core.Digest) (core.DeclaredPolicy, core.Signature) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	payload := fmt.Appendf(nil,
		`{"critical": {"image": {"docker-manifest-digest": %q}, "type": "cosign container image signature"}}`, artifact)
	rule := &core.PolicyRule{
		Name: "signatures", Keys: []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))},
	}
	return core.DeclaredPolicy{Name: "signed", Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: rule}},
		core.Signature{Payload: payload, Value: ed25519.Sign(private, payload)}
}

func TestSignaturesAreLookedForAndKept(t *testing.T) {
	o, ctx, f := served(t), t.Context(), &finder{}
	o.drivers = f
	meta := core.Meta{Principal: "token:ci", Verb: "service.apply"}
	artifact := shoptest.Declare("new").Spec.Artifact.Digest
	policy, made := signedBy(t, artifact)
	kept := func() *core.Signatures {
		return compliance.SignaturesOf(o.state.View(), &core.Spec{
			Compute: core.Compute{Driver: "process"}, Artifact: core.Artifact{Digest: artifact},
		})
	}
	apply := func(refusal string) {
		t.Helper()
		_, err := o.Apply(ctx, meta, declare("new"), nil)
		if refusal == "" && err != nil ||
			refusal != "" && (core.CodeOf(err) != core.CodeRefused || !strings.Contains(err.Error(), refusal)) {
			t.Fatalf("apply: %v, want %q", err, refusal)
		}
	}

	// Without a policy, the found signatures are stored for a later one.
	f.found = []core.Signature{made}
	apply("")
	if s := kept(); s == nil || len(s.Found) != 1 || s.Source != "new" {
		t.Fatalf("kept are %+v", s)
	}
	apply("")
	if f.asked != 1 {
		t.Errorf("%d searches for known signatures", f.asked)
	}
	mustApply(t, o, policy)
	apply("")
	if f.asked != 2 {
		t.Errorf("with a policy %d searches in all, want 2", f.asked)
	}

	// If a registry does not answer, known signatures stay. If it has none any more, they are deleted.
	f.found, f.err = nil, core.Errorf(core.CodeUnavailable, "no route to host")
	apply("")
	if s := kept(); len(s.Found) != 1 || s.Failure == "" {
		t.Errorf("after a failure %+v is kept", s)
	}
	f.err = nil
	plan, err := o.Plan(ctx, meta, declare("newer"))
	if err != nil || !plan.Refused() || !strings.Contains(plan.Services[0].Policies[0].Message, `"newer" is not signed`) {
		t.Errorf("plan: %+v, %v", plan, err)
	}
	if _, err := o.Apply(ctx, meta, declare("newer"), nil); core.CodeOf(err) != core.CodeRefused {
		t.Errorf("an artifact that is not signed: %v", err)
	}
	for id := range state.Signatures.All(o.state.View()) {
		if id != core.BillID("process", artifact) {
			t.Errorf("a refused change has left %s", id)
		}
	}
}
