package haproxy_test

import (
	"context"
	"net"
	"strconv"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/instarhq/instar/sdk"
)

// failingService ends each call with the status whose number is the name of the service.
type failingService struct {
	healthpb.UnimplementedHealthServer
}

func (failingService) Check(
	ctx context.Context, req *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	code, err := strconv.ParseUint(req.GetService(), 10, 32)
	if err == nil {
		err = grpc.SetTrailer(ctx, metadata.Pairs("detail", "kept"))
	}
	if err != nil {
		return nil, err
	}
	return &healthpb.HealthCheckResponse{}, status.Error(codes.Code(code), "as requested")
}

func serveFailing(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, failingService{})
	go func() { _ = server.Serve(ln) }() // ends with Stop
	t.Cleanup(server.Stop)
	return ln.Addr().String()
}

// callWith makes a call that ends with a status, and checks that the client gets the answer unchanged.
func callWith(t *testing.T, address string, code codes.Code) {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	var trailer metadata.MD
	req := &healthpb.HealthCheckRequest{Service: strconv.Itoa(int(code))}
	_, err = healthpb.NewHealthClient(conn).Check(t.Context(), req, grpc.Trailer(&trailer))
	if status.Code(err) != code || err != nil && status.Convert(err).Message() != "as requested" ||
		len(trailer["detail"]) != 1 {
		t.Fatalf("the call ends with %v and the trailer %v, want %v", err, trailer, code)
	}
}

func TestServerErrorsOfGRPCCount(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	d, route := b.driver(), b.route("web", serveFailing(t))
	route.Config = []byte(`{"http2": true}`)
	route.Pools = append(route.Pools, pool(2, 0, serveFailing(t)))
	apply(t, d, route)
	var errors uint64
	wantErrors := func(when string) {
		t.Helper()
		var o sdk.Observation
		b.await("the end of the call", func() bool {
			o = observe(t, d, "web")
			return o.Pools[0].Endpoints[0].InFlight == 0
		})
		if called, idle := o.Pools[0].Endpoints[0], o.Pools[1].Endpoints[0]; called.Errors != errors || idle.Errors != 0 {
			t.Fatalf("%s: %d errors, want %d; the instance without calls has %d", when, called.Errors, errors, idle.Errors)
		}
	}
	blamed := map[codes.Code]uint64{
		codes.Unknown: 1, codes.DeadlineExceeded: 1, codes.Unimplemented: 1, codes.Internal: 1, codes.Unavailable: 1,
		codes.DataLoss: 1,
	}
	for code := codes.OK; code <= codes.Unauthenticated; code++ {
		callWith(t, route.Listen, code)
		errors += blamed[code]
		wantErrors(code.String())
	}

	apply(t, d, b.route("other", serveFailing(t))) // a new listener needs a reload
	callWith(t, route.Listen, codes.Internal)
	errors++
	wantErrors("after a reload")

	// Sooner or later, another instance gets the slot of the one that has failed.
	for i := range 8 {
		fresh := pool(1, 1, serveFailing(t))
		fresh.Endpoints[0].ID = "fresh-" + strconv.Itoa(i)
		route, errors = next(route, fresh, route.Pools[1]), 0
		apply(t, d, route)
		wantErrors("a new instance")
		callWith(t, route.Listen, codes.Internal)
		errors++
		wantErrors("the first failure of a new instance")
	}
}
