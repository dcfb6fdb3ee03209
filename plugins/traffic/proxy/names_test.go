package proxy_test

import (
	"fmt"
	"testing"

	"github.com/miekg/dns"

	"github.com/instarhq/instar/sdk/sdktest"
)

func TestOnlyTheSuccessorAnswersDNS(t *testing.T) {
	const config = `{"names": [{"listen": %q, "bridge": "", "hosts": {"db": %q}, "own": []}]}`
	r, address := newRig(t), sdktest.FreeAddress(t)
	reconfigure(t, r.driver, r.dir, fmt.Sprintf(config, address, "240.76.0.1"))
	reconfigure(t, newDriver(t, r.dir), r.dir, fmt.Sprintf(config, address, "240.76.0.2"))

	for range 20 { // the kernel would spread them over both
		answer, _, err := (&dns.Client{Timeout: parsePatience}).Exchange(new(dns.Msg).SetQuestion("db.", dns.TypeA), address)
		if err != nil || dns.Field(answer.Answer[0], 1) != "240.76.0.2" {
			t.Fatalf("got %v and %v", answer, err)
		}
	}
}
