package notice_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/notice"
)

// Each cause of drift has one notice, also for several instances, and only once.
func TestDriftIsToldOnce(t *testing.T) {
	at := time.Date(2026, 1, 2, 14, 2, 0, 0, time.UTC)
	rec := core.Record{Seq: 9, Txn: core.Txn{Meta: core.Meta{Principal: "agent:n1", Time: at.Add(time.Minute)}}}
	stored := map[string][]byte{}
	for _, id := range []string{"shop-a", "shop-b", "shop-c"} {
		s := core.InstanceStatus{
			Format: 1, ID: id, Service: "shop", Node: "n1", Phase: core.InstanceRunning, Healthy: true, Verified: true,
		}
		stored[id] = encoded(t, s)
		s.Drift = &core.Drift{Message: "/usr/bin/python3 has changed", Since: at}
		rec.Txn.Ops = append(rec.Txn.Ops, core.Op{Kind: core.KindInstanceStatus, ID: id, Value: encoded(t, s)})
	}
	before := func(_ core.Kind, id string) ([]byte, bool) { return stored[id], true }
	got := notice.Of(&rec, before)
	const want = "shop on n1: /usr/bin/python3 has changed since 14:02 UTC: 3 instances will be replaced"
	if len(got) != 1 || got[0].Message != want || got[0].Service != "shop" || got[0].Object != "instance_status/shop-a" {
		t.Errorf("%+v, want one notice: %s", got, want)
	}
	for _, op := range rec.Txn.Ops {
		stored[op.ID] = op.Value
	}
	if got := notice.Of(&rec, before); len(got) != 0 {
		t.Errorf("described again: %+v", got)
	}
}

func encoded(t *testing.T, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
