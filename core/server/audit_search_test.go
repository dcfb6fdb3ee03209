package server_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon/apitest"
)

// A page reads at most 20,000 records. Those after the requested time do not count.
func TestSearchInALongLog(t *testing.T) {
	f := apitest.New(t)
	for i := range 20_100 {
		op := core.Op{Kind: core.KindNodeStatus, ID: strconv.Itoa(i), Value: []byte(`{"format":1}`)}
		if _, err := f.Store.Propose(t.Context(),
			core.Txn{Meta: core.Meta{Principal: "test", Verb: "test.put"}, Ops: []core.Op{op}}); err != nil {
			t.Fatal(err)
		}
	}
	third, err := f.Record(t.Context(), 3)
	if err != nil {
		t.Fatal(err)
	}
	for until, want := range map[time.Time]int{third.Txn.Meta.Time: 1, third.Txn.Meta.Time.Add(-time.Hour): 0} {
		page, err := f.Records(t.Context(), client.Records{Object: "node_status/2", Until: until})
		if err != nil || len(page.Items) != want || page.Next != "" {
			t.Errorf("until %s: %d records, next %q, %v; want %d", until, len(page.Items), page.Next, err, want)
		}
	}
}
