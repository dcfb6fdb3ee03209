package receiver

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

// sendTo sends a delivery to a peer, and returns how long that has taken.
func sendTo(ctx context.Context, t *testing.T, address string, peer silencetest.Peer) (time.Duration, error) {
	t.Helper()
	before := dial
	dial = peer.Dial
	defer func() { dial = before }()

	stream := core.Stream{Name: "far", URL: address}
	if strings.HasPrefix(address, "smtp") {
		stream.Content = core.StreamNotices
	}
	Complete(&stream)
	r, err := Open(stream, Credentials{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}

	began := time.Now()
	err = r.Send(ctx, &Delivery{Name: "1"})
	return time.Since(began), err
}

// saying returns a peer that sends a text, and then nothing.
func saying(text string) silencetest.Peer {
	return func(conn net.Conn) {
		go func() { _, _ = io.WriteString(conn, text) }()
		silencetest.Mute()(conn)
	}
}

func TestSilentReceiverIsGivenUp(t *testing.T) {
	const mail = "smtp://far.example?from=a@example.com&to=b@example.com"
	for name, c := range map[string]struct {
		address string
		peer    silencetest.Peer
		limit   time.Duration
	}{
		"webhook":                 {"https://far.example/audit", silencetest.Mute(), idleTimeout},
		"syslog":                  {"syslog://far.example", silencetest.Mute(), idleTimeout},
		"syslog in a TLS record":  {"syslog://far.example", saying("\x16\x03\x03\x01\x00"), idleTimeout},
		"mail":                    {mail, silencetest.Mute(), 2 * idleTimeout},
		"mail after the greeting": {mail, saying("220 far.example\r\n"), 2 * idleTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			took, err := sendTo(t.Context(), t, c.address, c.peer)
			if core.CodeOf(err) != core.CodeUnavailable || took != c.limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "far.example") {
				t.Errorf("%s: %v", name, err)
			}

			// A leader that stops does not wait for the limit.
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			if took, err := sendTo(ctx, t, c.address, c.peer); err == nil || took != time.Second {
				t.Errorf("%s, cancelled: %v after %s", name, err, took)
			}
			<-time.After(idleTimeout) // a handshake of HTTP outlives its request
		})
	}
}

func TestStatusOfAWebhookIsEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took, err := sendTo(t.Context(), t, "http://127.0.0.1/audit", silencetest.Stalling("text/plain", "o"))
		if err != nil || took != idleTimeout {
			t.Errorf("%v after %s", err, took)
		}
	})
}
