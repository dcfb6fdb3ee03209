package proxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func (r *rig) awaitOutcomes(want sdk.Outcomes) {
	r.t.Helper()
	waittest.Until(r.t, "the outcomes", func() bool { return *r.endpoint().Outcomes == want })
}

func TestOutcomesOfEachProtocol(t *testing.T) {
	t.Parallel()
	for name, isHTTP2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, breaks := newRig(t), make(chan struct{})
			r.serve(func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/stream" {
					_ = http.NewResponseController(w).Flush()
				}
				select {
				case <-req.Context().Done():
				case <-breaks:
					panic(http.ErrAbortHandler)
				}
			})

			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(!isHTTP2)
			transport.Protocols.SetUnencryptedHTTP2(isHTTP2)
			t.Cleanup(transport.CloseIdleConnections)
			send := func(path string) context.CancelFunc {
				ctx, leave := context.WithCancel(t.Context())
				request, _ := http.NewRequestWithContext(ctx, http.MethodGet, r.url(path), nil)
				go func() {
					if answer, err := transport.RoundTrip(request); err == nil {
						_, _ = io.Copy(io.Discard, answer.Body)
						_ = answer.Body.Close()
					}
				}()
				return leave
			}

			leaveHang, leaveStream := send("/hang"), send("/stream")
			defer send("/stream")()
			r.awaitOutcomes(sdk.Outcomes{Served: 2, Waiting: 1})

			<-time.After(sdk.AbandonAfter / 10) // the kernel's clock is coarse
			leaveHang()
			leaveStream()
			r.awaitOutcomes(sdk.Outcomes{Served: 2, Abandoned: 1})
			waittest.Until(t, "only one stream is open", func() bool { return r.endpoint().InFlight == 1 })

			close(breaks)
			r.awaitOutcomes(sdk.Outcomes{Served: 1, Failed: 1, Abandoned: 1})
		})
	}
}

func TestOutcomesOfTCPConnections(t *testing.T) {
	t.Parallel()
	instance, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = instance.Close() })

	r := newRig(t)
	r.route.Protocol = sdk.ProtocolTCP
	r.apply(pool(1, instance.Addr().String()))
	connect := func() (client, server net.Conn) {
		client, err := net.Dial("tcp", r.route.Listen)
		if err == nil {
			server, err = instance.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		return client, server
	}

	client, server := connect()
	r.awaitOutcomes(sdk.Outcomes{Served: 1})
	_, _ = io.WriteString(client, "question")
	r.awaitOutcomes(sdk.Outcomes{Waiting: 1})
	_, _ = io.WriteString(server, "answer")
	r.awaitOutcomes(sdk.Outcomes{Served: 1})

	client, server = connect()
	_ = server.Close()
	_, _ = io.Copy(io.Discard, client)
	_ = client.Close()
	r.awaitOutcomes(sdk.Outcomes{Served: 1, Declined: 1})

	client, server = connect()
	_, _ = io.WriteString(client, "a line for a log")
	_ = client.Close()
	_, _ = io.Copy(io.Discard, server)
	_ = server.Close()
	r.awaitOutcomes(sdk.Outcomes{Served: 1, Declined: 1, Cancelled: 1})
}
