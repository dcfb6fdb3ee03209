package ratelimit_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/platform/ratelimit"
)

func TestLimitOfOneSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ratelimit.New(1, 20, time.Now)
		allowed := 0
		for range 100 {
			if wait, _ := l.Count("a"); wait == 0 {
				allowed++
			} else if wait < time.Second || wait > 2*time.Second {
				t.Fatalf("the next event is allowed after %s", wait)
			}
		}
		if allowed != 20 {
			t.Errorf("%d events are within the limit, want 20", allowed)
		}
		if l.Wait("a") == 0 || l.Wait("b") != 0 {
			t.Errorf("a waits %s, b %s", l.Wait("a"), l.Wait("b"))
		}
		if wait, _ := l.Count("b"); wait != 0 {
			t.Error("another source is limited, too")
		}
		<-time.After(time.Second)
		if wait := l.Wait("a"); wait != 0 {
			t.Errorf("after a second a waits %s", wait)
		}
		if wait, suppressed := l.Count("a"); wait != 0 || suppressed != 80 {
			t.Errorf("after a second: wait %s, %d were suppressed, want 80", wait, suppressed)
		}
	})
}

func TestSourcesAreBounded(t *testing.T) {
	l := ratelimit.New(1, 20, func() time.Time { return time.Unix(1e9, 0) })
	for range 30 {
		l.Count("first")
	}
	for i := range 5000 {
		l.Count(fmt.Sprint("other", i))
	}
	if wait, suppressed := l.Count("first"); wait != 0 || suppressed != 0 {
		t.Errorf("a source of long ago is remembered: wait %s, suppressed %d", wait, suppressed)
	}
}

func TestSourceOf(t *testing.T) {
	for remote, want := range map[string]string{
		"192.0.2.1:1234": "192.0.2.1", "[2001:db8:1:2:3:4:5:6]:1": "2001:db8:1:2::/64", "[::ffff:192.0.2.1]:1": "192.0.2.1",
		"[fe80::1%eth0]:1": "fe80::/64", "@": "@", "": "",
	} {
		if got := ratelimit.SourceOf(remote); got != want {
			t.Errorf("%q comes from %q, want %q", remote, got, want)
		}
	}
}
