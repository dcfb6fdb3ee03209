package verify_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/verify"
	"github.com/instarhq/instar/sdk/wire"
)

// narrow serves a driver like a simple implementation in another language: with a pool of ten threads, the library's
// default limit for messages, and perhaps without the Health service.
func narrow(healthy bool) {
	if err := serveNarrow(healthy); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serveNarrow(healthy bool) error {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	read := func(variable string) []byte {
		data, err := os.ReadFile(os.Getenv(variable))
		if err != nil {
			panic(err)
		}
		return data
	}
	config, err := wire.ServerTLS(wire.Identity{Certificate: read(wire.EnvCertificate), Key: read(wire.EnvKey)},
		read(wire.EnvHostCertificate))
	if err != nil {
		return err
	}
	threads := make(chan struct{}, 10)
	server := grpc.NewServer(
		grpc.Creds(credentials.NewTLS(config)),
		grpc.UnaryInterceptor(func(
			ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
		) (any, error) {
			select {
			case threads <- struct{}{}:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			defer func() { <-threads }()
			return handle(ctx, req)
		}),
		grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			select {
			case threads <- struct{}{}:
			case <-s.Context().Done():
				return s.Context().Err()
			}
			defer func() { <-threads }()
			return handle(srv, s)
		}))
	if err := wire.Register(server, &fileTraffic{}); err != nil {
		return err
	}
	if healthy {
		h := health.NewServer()
		h.SetServingStatus("plugin", grpc_health_v1.HealthCheckResponse_SERVING)
		grpc_health_v1.RegisterHealthServer(server, h)
	}
	socket := filepath.Join(os.Getenv("PLUGIN_UNIX_SOCKET_DIR"), fmt.Sprintf("n%d", os.Getpid()))
	l, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	fmt.Printf("1|1|unix|%s|grpc||false\n", socket)
	return errors.Join(server.Serve(l), l.Close())
}

// Typical first faults of drivers in other languages, which otherwise only fail under instard.
func TestNarrowDrivers(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]map[string]string{
		"instar-traffic-mute": {
			"process/sign-of-life": "unknown service grpc.health.v1.Health",
		},
		"instar-traffic-narrow": {
			"process/beside-streams": "with 32 calls of Probe open",
			"process/large-request":  "larger than max",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, err := verify.Run(t.Context(), install(t, name), verify.Options{
				Soon: time.Millisecond, // what is blocked stays so
				Only: regexp.MustCompile("^process/(sign|beside|large)"),
			})
			if err != nil {
				t.Fatal(err)
			}
			for _, result := range r.Results {
				if what := want[result.Name]; what != "" &&
					(result.Status != sdktest.Failed || !strings.Contains(result.Detail, what)) {
					t.Errorf("report: %s\nwant %s to fail with %q", table(t, r), result.Name, what)
				}
			}
		})
	}
}
