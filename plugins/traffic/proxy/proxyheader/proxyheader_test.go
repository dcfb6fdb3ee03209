package proxyheader

import (
	"net/netip"
	"strings"
	"testing"
)

func TestReadsOnlyTheHeader(t *testing.T) {
	at := netip.MustParseAddrPort
	v4, v6 := Header{at("192.0.2.1:1"), at("192.0.2.2:443")}, Header{at("[2001:db8::1]:65535"), at("[::1]:2")}
	for text, want := range map[string]Header{
		string(v4.Encode(1)): v4, string(v4.Encode(2)): v4, string(v6.Encode(1)): v6, string(v6.Encode(2)): v6,
		"PROXY UNKNOWN\r\n": {}, signature + "\x20\x00\x00\x03tlv": {},
	} {
		r := strings.NewReader(text + "rest")
		got, err := Read(r)
		if got != want || err != nil || r.Len() != len("rest") {
			t.Errorf("%q: %v, %v, and %d bytes are left", text, got, err, r.Len())
		}
	}
}

func TestRefusesMalformedHeaders(t *testing.T) {
	for _, text := range []string{
		"GET / HTTP/1.1\r\n", "PROXY       \r\n", "PROXY TCP4 a b 1 2\r\n",
		"PROXY UNKNOWN" + strings.Repeat(" ", 99) + "\r\n",
		signature + "\x21\x11\x00\x02ab", signature + "\x21\x11\x00\x0c", signature + "\x31\x00\x00\x00",
	} {
		_, err := Read(strings.NewReader(text))
		if err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
