package deploy

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

// I13: the same value again reaches services that lack it, and follows a rollout that has it.
func TestTheSameValueIsJudgedByTheServices(t *testing.T) {
	o, meta := secretive(t), core.Meta{Principal: "local:ann", Verb: "test"}
	o.set(t, "one", false)
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); err != nil {
		t.Fatal(err)
	}
	later, err := o.SetSecret(t.Context(), meta, "db", core.NewSecretValue{Value: []byte("two"), LaterFor: []string{"shop"}})
	if err != nil || len(later.Rollouts) > 0 || o.usesSecret(t) != 1 {
		t.Fatalf("a value for later: %+v, %v", later, err)
	}
	begun := o.set(t, "two", false)
	if begun.Note != "" || len(begun.Rollouts) != 1 || o.usesSecret(t) != 2 {
		t.Fatalf("the same value for now: %+v", begun)
	}
	if again := o.set(t, "two", false); again.Receipt.Seq != 0 || !slices.Equal(again.Rollouts, begun.Rollouts) {
		t.Errorf("the same value during its rollout: %+v", again)
	}
}
