package agent_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
)

// I14: attempts that fail in the same way add no record, also if their texts differ in the time.
func TestFailingDestroyIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.deploy(revision(nil), "web-1")
		n.compute.mu.Lock()
		n.compute.onDestroy = func(string) error {
			<-time.After(20 * time.Second) // slow enough to be reported while it runs
			return fmt.Errorf("%s: device busy", time.Now().Format(time.TimeOnly))
		}
		n.compute.mu.Unlock()
		n.desire("web-1", core.DesiredDestroy)
		n.after(2 * time.Minute)
		before := n.store.Seq()
		n.after(10 * time.Minute)
		if written := n.store.Seq() - before; written != 0 || n.status("web-1").Failure == nil {
			t.Errorf("%d records in ten minutes; the status is %+v", written, n.status("web-1"))
		}
	})
}
