package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Raft drops the entries that are committed but not yet applied when it shuts down. Whether there are any is chance, so
// the test closes several busy stores.
func TestCloseEndsEachWaitForRaft(t *testing.T) {
	t.Parallel()
	for range 25 {
		s := openStore(t, Config{Dir: t.TempDir()})
		var waiting atomic.Int32
		repeat := func(request func(id string) error) {
			client := waiting.Add(1)
			go func() {
				defer waiting.Add(-1)
				for i := 0; ; i++ {
					if err := request(fmt.Sprint(client, "-", i)); err != nil {
						return
					}
				}
			}()
		}

		for range 8 {
			repeat(func(id string) error {
				_, err := s.Propose(context.Background(), writeTxn(id, "x"))
				return err
			})
			repeat(func(string) error {
				_, err := s.barrier()
				return err
			})
		}
		waittest.Until(t, "writes come through", func() bool { return s.Seq() > 20 })

		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		waittest.Until(t, "each request has its answer", func() bool { return waiting.Load() == 0 })
	}
}
