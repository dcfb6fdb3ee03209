package sdktest

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/instarhq/instar/sdk"
)

func checkTargetCheck(t T, d sdk.Driver, valid json.RawMessage) {
	t.Helper()
	checker, ok := d.(sdk.TargetChecker)
	if !ok {
		return // it is optional
	}

	err := checker.CheckTarget(t.Context(), valid)
	if sdk.CodeOf(err) == sdk.CodeUnsupported {
		return
	}
	if err != nil {
		t.Errorf("CheckTarget refuses a configuration that Configure accepts: %v", err)
	}

	wrong := withAttribute(t, valid, "no_such_attribute", `1`)
	wantInvalid(t, checker.CheckTarget(t.Context(), wrong), "no_such_attribute")
}

// checkIdentity finds an identity that changes by itself. No node could keep the lease of such a target.
func checkIdentity(t T, f commonFixture) {
	t.Helper()
	read := func(d sdk.Driver) string { return f.attributes(t, d)[sdk.Identity] }
	first := read(f.driver)
	if first == "" {
		return // it is optional
	}

	next := f.fresh(t)
	if err := next.Configure(t.Context(), f.request); err != nil {
		t.Fatalf("Configure of a new process: %v", err)
	}
	if second := read(next); second != first {
		t.Errorf("the identity was %q, and is %q in a new process", first, second)
	}
}

// attributes returns those of the first report of Probe.
func (h *Harness) attributes(t T, d sdk.Driver) (attributes map[string]string) {
	t.Helper()
	_ = within(t, h.patience(), "Probe", func(ctx context.Context) error { // other checks judge its errors
		return d.Probe(ctx, func(health sdk.Health) error {
			attributes = health.Attributes
			return errors.New("enough")
		})
	})
	return attributes
}

func removeTarget(t T, d sdk.Driver) {
	t.Helper()
	remover, ok := d.(sdk.TargetRemover)
	if !ok {
		t.Fatalf("the driver declares capability %q but does not implement its interface", sdk.CapTargetRemoval)
	}
	_ = within(t, patience, "RemoveTarget", remover.RemoveTarget) // it may refuse to remove what is in use
}
