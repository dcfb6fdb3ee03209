package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBusyNodePrunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		requests := make(chan struct{})
		go schedulePrunes(t.Context(), requests, func(context.Context) { runs.Add(1) })

		for range 100 {
			requests <- struct{}{}
			<-time.After(35 * time.Second)
		}
		if n := runs.Swap(0); n != 50 {
			t.Errorf("%d runs while an instance ends every 35 seconds, want 50", n)
		}

		<-time.After(3 * time.Hour)
		if n := runs.Load(); n != 3 {
			t.Errorf("%d runs in three idle hours", n)
		}
	})
}
