package silence_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

const almostLimit = silence.Limit - time.Second

func post(ctx context.Context, transport silence.Transport, body []byte) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://far.example/", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	answer, err := io.ReadAll(response.Body)
	return string(answer), errors.Join(err, response.Body.Close())
}

func TestSilentServerIsNamedAtTheLimit(t *testing.T) {
	behindProxy := silencetest.Mute().Transport()
	behindProxy.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: "proxy.example"})

	for name, c := range map[string]struct {
		next        *http.Transport
		hasAnswered bool
	}{
		"in the handshake":  {next: &http.Transport{DialContext: silencetest.Mute().Dial}},
		"in the tunnel":     {next: behindProxy},
		"before the header": {next: silencetest.Mute().Transport()},
		"in the body":       {silencetest.Stalling("text/plain", "a").Transport(), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			transport, began := silence.Transport{Next: c.next, Limit: silence.ShortLimit}, time.Now()
			defer transport.CloseIdleConnections() // ends the attempt to connect

			_, err := post(t.Context(), transport, nil)
			want := silence.Error{Peer: "far.example", Limit: silence.ShortLimit, HasAnswered: c.hasAnswered}
			if got, ok := errors.AsType[*silence.Error](err); !ok || *got != want || time.Since(began) != want.Limit {
				t.Errorf("%s: %v after %s", name, err, time.Since(began))
			}
		})
	}
}

func TestSlowDownloadIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silencetest.Slow("text/plain", "slowly", almostLimit).SetDefault(t)
		if answer, err := post(t.Context(), silence.Transport{}, nil); answer != "slowly" || err != nil {
			t.Errorf("%q, %v", answer, err)
		}
	})
}

// slowReader is a connection that takes 64 KiB at a time, and then pauses for half of the limit.
type slowReader struct {
	net.Conn
	left int // until the next pause
}

func (r *slowReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		<-time.After(almostLimit / 2)
		r.left = 64 << 10
	}
	n, err := r.Conn.Read(p[:min(len(p), r.left)])
	r.left -= n
	return n, err
}

func TestSlowUploadIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var peer silencetest.Peer = func(conn net.Conn) { silencetest.Slow("text/plain", "ok", 0)(&slowReader{Conn: conn}) }
		began := time.Now()
		answer, err := post(t.Context(), silence.Transport{Next: peer.Transport()}, make([]byte, 1<<20))
		if answer != "ok" || err != nil || time.Since(began) < 2*silence.Limit {
			t.Errorf("%q, %v after %s", answer, err, time.Since(began))
		}
	})
}

func TestBusyCallerIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := http.Client{Transport: silence.Transport{Next: silencetest.Slow("text/plain", "ok", 0).Transport()}}
		response, err := client.Get("http://far.example/")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = response.Body.Close() }()

		for range 2 {
			<-time.After(2 * silence.Limit)
			if _, err := response.Body.Read(make([]byte, 1)); err != nil && !errors.Is(err, io.EOF) {
				t.Error(err)
			}
		}
	})
}

func TestCancellationIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := post(ctx, silence.Transport{Next: silencetest.Mute().Transport()}, nil)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestServerMayBeSilentWhileItIsAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := post(t.Context(), silence.Transport{
			Next:    silencetest.Mute().Transport(),
			IsAlive: func(context.Context) bool { return time.Since(began) < time.Hour },
		}, nil)
		if !errors.As(err, new(*silence.Error)) || time.Since(began) != time.Hour {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

func TestDataOutweighsAFailedProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer, err := post(t.Context(), silence.Transport{
			Next: silencetest.Slow("text/plain", "slowly", silence.Limit+time.Second).Transport(),
			IsAlive: func(ctx context.Context) bool {
				select {
				case <-time.After(2 * time.Second):
				case <-ctx.Done():
				}
				return false
			},
		}, nil)
		if answer != "slowly" || err != nil {
			t.Errorf("%q, %v", answer, err)
		}
	})
}

func TestConnFailsOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := silence.Conn(near, silence.Limit)
		read := make(chan error)
		go func() {
			_, err := conn.Read(make([]byte, 1))
			read <- err
		}()

		go func() { _, _ = io.CopyN(io.Discard, &slowReader{Conn: far}, 1<<20) }()
		if _, err := conn.Write(make([]byte, 1<<20)); err != nil {
			t.Fatalf("a slow write: %v", err)
		}

		written := time.Now()
		if err := <-read; !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(written) == 0 {
			t.Errorf("the read ends %s after the write: %v", time.Since(written), err)
		}
		if _, err := conn.Write([]byte("unread")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write without a reader: %v", err)
		}
	})
}
