// Package mutant tests the conformance suites themselves. It wraps a sound driver so that one field of the protocol is
// lost or false, and expects that a check fails and names the field. Authors of drivers do not need it.
package mutant

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/busy"
	"github.com/instarhq/instar/sdk/internal/contract"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/wire"
)

// Fault is what is wrong with a driver. The zero Fault is none.
type Fault struct {
	field       string
	isFalsified bool
	hasOccurred atomic.Bool
}

// Hurry shortens the time limits for a driver with a fault, because many checks fail by waiting in vain.
func (f *Fault) Hurry(h *sdktest.Harness, patience time.Duration) {
	if f.field != "" {
		h.Patience, h.Soon = busy.Stretch(patience), 2*time.Second
	}
}

// Serve returns a client of a driver that has the fault.
func Serve[D sdk.Driver](t sdktest.T, f *Fault, driver D) D {
	server := grpc.NewServer(append(wire.ServerOptions(hclog.NewNullLogger()),
		grpc.ChainUnaryInterceptor(f.interceptCall), grpc.ChainStreamInterceptor(f.interceptStream))...)
	if err := wire.Register(server, driver); err != nil {
		t.Fatalf("%v", err)
	}
	listener := bufconn.Listen(64 << 10)
	go func() { _ = server.Serve(listener) }() // ends with Stop
	t.Cleanup(server.Stop)

	conn, err := grpc.NewClient("passthrough:mutant", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	client, err := wire.NewClient(wire.KindOf(driver), conn)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return client.(D)
}

// Prove tries each field that the contract's table gives to a driver. Its check must pass without the fault, and fail
// with it.
func Prove(t *testing.T, driver string, suite func(*Fault) []sdktest.Check) {
	t.Helper()
	var group sync.WaitGroup
	defer group.Wait()
	turns := make(chan struct{}, 8) // more than t.Parallel allows, because they mostly wait

	try := func(t *testing.T, check string, f *Fault) sdktest.Result {
		turns <- struct{}{}
		defer func() { <-turns }()
		for _, c := range suite(f) {
			if c.Name == check {
				return sdktest.Record(t.Context(), c, 5*time.Minute)
			}
		}
		return sdktest.Result{Detail: "the suite has no such check"}
	}

	for _, p := range contract.Proofs {
		if p.Driver != driver {
			continue
		}
		group.Go(func() {
			t.Run(p.Check, func(t *testing.T) {
				if r := try(t, p.Check, &Fault{}); r.Status != sdktest.Passed {
					t.Fatalf("without a fault: %s: %s", r.Status, r.Detail)
				}
				for _, field := range contract.Split(p.Fields) {
					f := &Fault{}
					f.field, f.isFalsified = strings.CutSuffix(field, "?")
					f.judge(t, try(t, p.Check, f))
				}
			})
		})
	}
}

func (f *Fault) judge(t *testing.T, r sdktest.Result) {
	t.Helper()
	switch {
	case !f.hasOccurred.Load():
		t.Errorf("%s: no message had the field: %s", f.field, r.Detail)
	case r.Status != sdktest.Failed, strings.Contains(r.Detail, "panic: "):
		t.Errorf("%s: the check has not found the fault: %s: %s", f.field, r.Status, r.Detail)
	case !slices.Contains(r.Fields, f.field):
		t.Errorf("%s: the result names only %q", f.field, r.Fields)
	default:
		t.Logf("%s: %.200s", f.field, r.Errors[0])
	}
}
