package cause_test

import (
	"testing"

	"github.com/instarhq/instar/core/platform/cause"
)

func TestIsSame(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"read tcp 10.0.0.1:41234->140.82.1.3:443: reset", "read tcp 10.0.0.1:5001->140.82.1.4:443: reset", true},
		{"read tcp [::1]:41234->[2001:db8::1]:443: reset", "read tcp [::1]:41235->[2001:db8::2]:443: reset", true},
		{"403, RequestID: 4442XBFB, HostID: a/b+c=, AccessDenied", "403, RequestID: QQ17, HostID: zz9=, AccessDenied", true},
		{"open /b/dev-g1-s17-20260101T030000Z.instar: denied", "open /b/dev-g1-s18-20260101T030030Z.instar: denied", true},
		{"write /t/snapshot-1829374650.instar: full", "write /t/snapshot-93746501.instar: full", true},
		{`503; it says "{\"time\":\"2026-01-01T03:00:00.5Z\"}"`, `503; it says "{\"time\":\"2026-01-01T03:00:31Z\"}"`, true},
		{"no answer after 1m2.5s, 3.1 GiB free", "no answer after 950ms, 900 MiB free", true},
		{"siem: read: connection reset by peer", "siem: write tcp [::1]:7->[::1]:8: use of closed network connection", true},
		{"siem: read: connection reset by peer", "siem: write: broken pipe", true},
		{"siem: read: connection reset by peer", "siem: connect: connection refused", false},
		{"GET /healthz 500", "GET /healthz 503", false},
		{"dial tcp 10.0.0.1:9000: refused", "dial tcp 10.0.0.1:9001: refused", false},
		{"node n1 is down", "node n2 is down", false},
		{"403, RequestID: A1, AccessDenied", "403, RequestID: A1, InvalidAccessKeyId", false},
		{"", "5s", false},
	} {
		if got := cause.IsSame(c.a, c.b); got != c.same {
			t.Errorf("IsSame(%q, %q) = %t", c.a, c.b, got)
		}
	}
}
