package proxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// grpcBackend is a gRPC server with the health service. It supports only HTTP/2.
func grpcBackend(t *testing.T) (string, *health.Server) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, service := grpc.NewServer(), health.NewServer()
	healthpb.RegisterHealthServer(server, service)
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(server.Stop)
	return ln.Addr().String(), service
}

func (r *rig) grpcClient() healthpb.HealthClient {
	r.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+r.route.Listen, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	return healthpb.NewHealthClient(conn)
}

// TestGRPC sends calls with one answer, with an error and with a stream of answers through a switch.
func TestGRPC(t *testing.T) {
	r := newRig(t)
	blue, blueHealth := grpcBackend(t)
	r.apply(pool(1, blue))
	c := r.grpcClient()
	ctx, cancel := context.WithTimeout(t.Context(), parsePatience)
	defer cancel()
	check := func(service string) (healthpb.HealthCheckResponse_ServingStatus, codes.Code) {
		got, err := c.Check(ctx, &healthpb.HealthCheckRequest{Service: service})
		return got.GetStatus(), status.Code(err)
	}
	for range 3 {
		if got, code := check(""); got != healthpb.HealthCheckResponse_SERVING || code != codes.OK {
			t.Fatalf("Check: %v, %v", got, code)
		}
	}
	if _, code := check("other"); code != codes.NotFound {
		t.Errorf("Check of a service that is not there: %v", code)
	}
	watch, err := c.Watch(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	next := func(want healthpb.HealthCheckResponse_ServingStatus) {
		t.Helper()
		if got, err := watch.Recv(); err != nil || got.GetStatus() != want {
			t.Fatalf("Watch: %v, %v; want %v", got, err, want)
		}
	}
	next(healthpb.HealthCheckResponse_SERVING)
	green, greenHealth := grpcBackend(t)
	greenHealth.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	warm := pool(1, blue)
	warm.Weight = 0
	r.apply(warm, pool(2, green))
	if got, code := check(""); got != healthpb.HealthCheckResponse_NOT_SERVING || code != codes.OK {
		t.Errorf("Check after the switch: %v, %v", got, code)
	}
	blueHealth.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	next(healthpb.HealthCheckResponse_NOT_SERVING) // a stream from before the switch continues
}

// TestHTTP2Only checks that the first request detects an instance that supports only HTTP/2, and is not lost.
func TestHTTP2Only(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		address, _ := grpcBackend(t)
		r.apply(pool(1, address))
		for range 3 {
			resp, err := c.Get(r.url("/"))
			// A gRPC server answers other requests like this.
			_ = text(t, resp, err)
			if resp.StatusCode == http.StatusBadGateway {
				t.Errorf("%s, and the reason is %q", resp.Status, r.endpoint().Reason)
			}
		}
	})
}

// TestDeclaredHTTP2 sends requests with bodies, which cannot be sent twice, and checks the trailers.
func TestDeclaredHTTP2(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		protocols := new(http.Protocols)
		protocols.SetUnencryptedHTTP2(true)
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{
			Protocols: protocols, ReadHeaderTimeout: parsePatience,
			Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				w.Header().Set("Trailer", "X-Sum")
				w.Header().Set("X-Client", req.Header.Get("X-Forwarded-For")+" "+req.Header.Get("X-Forwarded-Proto"))
				_, _ = io.Copy(w, req.Body)
				w.Header().Set("X-Sum", req.Proto)
			}),
		}
		go func() { _ = server.Serve(ln) }()
		t.Cleanup(func() { _ = server.Close() })
		r.route.Config = []byte(`{"http2": true}`)
		r.apply(pool(1, ln.Addr().String()))
		for range 5 {
			resp, err := c.Post(r.url("/"), "text/plain", io.MultiReader(strings.NewReader("hello")))
			if got := text(t, resp, err); got != "hello" || resp.Trailer.Get("X-Sum") != "HTTP/2.0" ||
				resp.Header.Get("X-Client") != "127.0.0.1 http" {
				t.Errorf("%s %q, trailer %v, header %v", resp.Status, got, resp.Trailer, resp.Header)
			}
		}
		if err := server.Close(); err != nil {
			t.Fatal(err)
		}
		resp, err := c.Get(r.url("/"))
		_ = text(t, resp, err)
		if resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("after its end: %s", resp.Status)
		}
		waittest.Until(t, "the endpoint is down", func() bool { return r.endpoint().State == sdk.EndpointDown })
	})
}
