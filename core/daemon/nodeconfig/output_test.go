package nodeconfig

import "testing"

func TestInvalidOutput(t *testing.T) {
	for _, block := range []outputBlock{
		{Forward: "syslog"},
		{Forward: "tcp://a:99999"},
		{Forward: "unix://dev/log"},
		{Forward: "tls://u:p@a"},
		{Forward: "tcp://a", Root: "/ca.pem"},
		{MaxSize: "5"},
		{MaxAge: "1m"},
	} {
		if !new(Config).decodeOutput(&block).HasErrors() {
			t.Errorf("%+v is accepted", block)
		}
	}
}
