package recorddiff

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestServiceComesBeforeItsScaling(t *testing.T) {
	record := core.Record{Txn: core.Txn{Ops: []core.Op{{Kind: core.KindScaling}, {Kind: core.KindService}}}}

	main := mainOps(&record)

	if len(main) != 2 || main[0].Kind != core.KindService {
		t.Errorf("the summary has %+v, want the service first", main)
	}
	if record.Txn.Ops[0].Kind != core.KindScaling {
		t.Error("the record has changed")
	}
}
