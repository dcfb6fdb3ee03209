package proxy_test

import (
	"bytes"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// BenchmarkRequest sends one small request after the other through the proxy. cpu-µs/op is the processor's time for
// client, proxy and server together: it is worth comparing also on a machine that is busy with something else.
func BenchmarkRequest(b *testing.B) {
	r := &rig{
		t: b, driver: newDriver(b, b.TempDir()),
		route: sdk.Route{ID: "web", Listen: sdktest.FreeAddress(b), Protocol: sdk.ProtocolHTTP},
	}
	r.apply(pool(1, thrifty(b)))
	c, _ := r.dial()
	if err := c.SetDeadline(time.Time{}); err != nil {
		b.Fatal(err)
	}
	request := []byte("GET /path?query HTTP/1.1\r\nHost: shop.example\r\nUser-Agent: test\r\nAccept: */*\r\n\r\n")
	answer := make([]byte, 4096)
	began := processorTime(b)
	b.ResetTimer()
	for range b.N {
		if _, err := c.Write(request); err != nil {
			b.Fatal(err)
		}
		for n := 0; !bytes.HasSuffix(answer[:n], []byte("\r\n\r\nok")); {
			m, err := c.Read(answer[n:])
			if err != nil {
				b.Fatalf("after %q: %v", answer[:n], err)
			}
			n += m
		}
	}
	b.ReportMetric((processorTime(b)-began)/float64(b.N), "cpu-µs/op")
}

// processorTime is the CPU time of this process, in microseconds.
func processorTime(b *testing.B) float64 {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000
}
