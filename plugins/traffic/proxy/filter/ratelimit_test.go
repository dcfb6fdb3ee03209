package filter

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk"
)

func TestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &limiter{limit: sdk.RateLimit{Requests: 2, Per: time.Minute}, start: time.Now()}
		for i, request := range []struct {
			after  time.Duration
			client string
			wait   time.Duration
		}{
			{0, "2001:db8::1", 0},
			{0, "2001:db8::2", 0},
			{0, "2001:db8::3", 30 * time.Second},
			{0, "2001:db8:0:1::1", 0},
			{29 * time.Second, "2001:db8::1", time.Second},
			{time.Second, "2001:db8::1", 0},
			{time.Hour, "2001:db8::1", 0},
			{0, "2001:db8::1", 0},
			{0, "2001:db8::1", 30 * time.Second},
		} {
			<-time.After(request.after)
			wait := max(0, l.take(netip.MustParseAddr(request.client)))
			if wait != request.wait {
				t.Errorf("request %d waits %s, want %s", i, wait, request.wait)
			}
		}
		for i := range 3 * maxClients {
			l.take(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}))
			if i%1000 == 0 && l.take(netip.MustParseAddr("2001:db8::1")) <= 0 {
				t.Fatalf("a busy client is forgotten after %d others", i)
			}
		}
		if len(l.recent)+len(l.older) > 2*maxClients {
			t.Errorf("the tables have %d and %d clients", len(l.recent), len(l.older))
		}
	})
}
