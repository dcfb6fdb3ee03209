package routes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// A new proxy replaces all drivers, also those of the relays and the floating address, while a customer shops.
func TestNewProxyCostsNoRequest(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	f.open()

	ctx, leave := context.WithCancel(f.Ctx)
	defer leave()
	var customer errgroup.Group
	customer.Go(func() error { return f.keepBuying(ctx) })

	const proxy = "http://127.0.0.1:2"
	hasProxy := func(pid int) bool {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // an old process may have ended
		return strings.Contains(string(environment), "HTTPS_PROXY="+proxy)
	}
	for i, n := range f.Nodes {
		config, err := os.ReadFile(n.DataDir() + ".hcl")
		harness.FailOn(t, err)
		f.write(f.Names[i]+".hcl", fmt.Sprintf("%s\noutbound { proxy = %q }\n", config, proxy))
		harness.FailOn(t, errors.Join(n.Restart(f.Ctx), n.AwaitReady(f.Ctx)))

		for _, driver := range []string{"compute-process", "traffic-proxy", "traffic-relay", "traffic-keepalived"} {
			f.Await(driver+" has the proxy", func() bool { return slices.ContainsFunc(f.pids(i+1, "instar-"+driver), hasProxy) })
		}
	}

	f.servedBy()
	leave()
	harness.FailOn(t, customer.Wait())
}

// keepBuying sends requests to the address, each on a new connection, until one fails or ctx ends.
func (f *floating) keepBuying(ctx context.Context) error {
	transport := &http.Transport{DialContext: f.Lab.Dial, DisableKeepAlives: true}
	customer := http.Client{Timeout: time.Minute, Transport: transport}
	for retry.Pause(ctx, 20*time.Millisecond) == nil {
		response, err := customer.Get("http://" + f.ip + ":8080/api/products")
		if err != nil {
			return err
		}
		_ = response.Body.Close() // only the status counts
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
	}
	return nil
}
