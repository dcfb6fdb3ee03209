package acme

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// I14: orders that reach no authority go on without records. One that an operator has asked for is stored.
func TestLastingFailureIsNotStoredAgain(t *testing.T) {
	const host = "shop.example"
	st, now := newState(t), time.Now()
	c := newController(&Feature{State: st, Now: func() time.Time { return now }, Logger: hclog.NewNullLogger()})
	attempt := func(times int) (records uint64) {
		before := st.View().Seq()
		for range times {
			c.orderCertificate(t.Context(), host, "ops@example.com")
			known, _ := state.Certificates.Get(st.View(), host)
			next := c.findOrderTime(st.View(), &known)
			if !next.After(now) || next.Sub(now) > unreachableMost {
				t.Fatalf("the next attempt is in %s", next.Sub(now))
			}
			now = next
		}
		return st.View().Seq() - before
	}
	attempt(10)
	if records := attempt(10); records != 0 {
		t.Errorf("%d records", records)
	}
	if _, err := st.Update(t.Context(), core.Meta{Principal: "local:ann", Verb: "certificate.renew"},
		func(tx *state.Tx) error {
			known, _ := state.Certificates.Get(tx, host)
			known.Again = time.Time{}
			state.Certificates.Put(tx, host, known)
			return nil
		}); err != nil {
		t.Fatal(err)
	}
	if known, _ := state.Certificates.Get(st.View(),
		host); c.findOrderTime(st.View(), &known).After(now.Add(-time.Minute)) || attempt(3) != 1 {
		t.Errorf("a renewal on request must be due at once, and its failure stored once: %+v", known)
	}
}
