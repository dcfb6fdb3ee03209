package proxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// failingService ends each call with the status whose number is the name of the service.
type failingService struct {
	healthpb.UnimplementedHealthServer
}

func statusOf(req *healthpb.HealthCheckRequest) error {
	code, err := strconv.ParseUint(req.GetService(), 10, 32)
	if err != nil {
		return err
	}
	return status.Error(codes.Code(code), "as requested")
}

// Check has its status in the head of the answer.
func (failingService) Check(
	_ context.Context, req *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	return &healthpb.HealthCheckResponse{}, statusOf(req)
}

// Watch has its status in the trailer.
func (failingService) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	if err := stream.Send(&healthpb.HealthCheckResponse{}); err != nil {
		return err
	}
	return statusOf(req)
}

func TestServerErrorsOfGRPCCount(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, failingService{})
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(server.Stop)
	r := newRig(t)
	r.apply(pool(1, ln.Addr().String()))
	c := r.grpcClient()
	blamed := map[codes.Code]uint64{
		codes.Unknown: 2, codes.DeadlineExceeded: 2, codes.Unimplemented: 2, codes.Internal: 2, codes.Unavailable: 2,
		codes.DataLoss: 2,
	}
	for code := codes.OK; code <= codes.Unauthenticated; code++ {
		before, req := r.endpoint(), &healthpb.HealthCheckRequest{Service: strconv.Itoa(int(code))}
		if _, err := c.Check(t.Context(), req); status.Code(err) != code {
			t.Fatalf("Check: %v, want %v", err, code)
		}
		stream, err := c.Watch(t.Context(), req)
		for err == nil {
			_, err = stream.Recv()
		}
		if code != codes.OK && status.Code(err) != code {
			t.Fatalf("Watch: %v, want %v", err, code)
		}
		waittest.Until(t, "the end of both calls", func() bool { return r.endpoint().InFlight == 0 })
		after := r.endpoint()
		if after.Requests-before.Requests != 2 || after.Errors-before.Errors != blamed[code] {
			t.Errorf("%v: %d errors in %d requests, want %d in 2",
				code, after.Errors-before.Errors, after.Requests-before.Requests, blamed[code])
		}
	}
}

// gRPC-Web uses HTTP/1.1 too. The long body overwrites the head in the proxy's buffer.
func TestGRPCStatusInHTTP1Counts(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.serve(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/head" {
				w.Header().Set("Grpc-Status", "13")
			}
			_, _ = io.WriteString(w, strings.Repeat("x", 100_000))
			if req.URL.Path == "/trailer" {
				w.Header().Set(http.TrailerPrefix+"Grpc-Status", "13")
			}
		})
		for _, path := range []string{"/head", "/", "/trailer", "/"} {
			resp, err := c.Get(r.url(path))
			_ = text(t, resp, err)
		}
		waittest.Until(t, "the end of all requests", func() bool { return r.endpoint().InFlight == 0 })
		if e := r.endpoint(); e.Requests != 4 || e.Errors != 2 {
			t.Errorf("%d errors in %d requests, want 2 in 4", e.Errors, e.Requests)
		}
	})
}
