package harness

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestWaitOfTenSecondsStartsFewClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end, clients := time.Now().Add(10*time.Second), 0
		waittest.For(t, "the end", Sparingly(func() error {
			clients++
			<-time.After(48 * time.Millisecond)
			if time.Now().Before(end) {
				return errors.New("not yet")
			}
			return nil
		}))

		if late := time.Since(end); clients >= 30 || late > time.Second {
			t.Errorf("%d clients were started, and the last one %s after the event", clients, late)
		}
	})
}
