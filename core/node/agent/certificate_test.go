package agent_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// certify writes the shop's certificate with this value to the state; with 0 there is no certificate, only the failure.
func (n *node) certify(number int, failure string) {
	n.t.Helper()
	n.update(func(tx *state.Tx) {
		secret := core.CertificateSecret("shop.example")
		if number > 0 {
			state.SecretValues.Put(tx, core.SecretValueID(secret, number), core.SecretValue{
				Format: 1, Secret: secret, Number: number, ID: fmt.Sprint("v", number),
			})
		}
		state.Certificates.Put(tx, "shop.example", core.HostCertificate{
			Format: 1, Host: "shop.example", Value: number, Failure: failure,
		})
	})
}

// A route waits for its certificate, and its status has the reason. A renewed certificate reaches the driver's file
// without another Apply. If it cannot be obtained, the file keeps the previous one.
func TestRouteWaitsForItsCertificate(t *testing.T) {
	dir := t.TempDir()
	folder, err := inmemory.OpenShared(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := folder.Sweep(func(string) bool { return false }); err != nil {
			t.Error(err)
		}
	})
	text := func() string {
		data, err := os.ReadFile(folder.Path("shop.example", 0))
		return fmt.Sprint(string(data), err)
	}
	synctest.Test(t, func(t *testing.T) {
		var away atomic.Bool
		n := makeNode(t)
		n.bubble = true
		n.certificates = agent.Certificates{Dir: dir, Get: func(_ context.Context, host string, number int) ([]byte, error) {
			if away.Load() {
				return nil, errors.New("no voter answers")
			}
			return []byte(fmt.Sprint(host, " ", number)), nil
		}}
		n.start()
		n.deploy(revision(nil), "web-1")
		r := route(1, pool(100, "web-1"))
		r.Spec.Host, r.Spec.TLS = "shop.example", &core.TLS{ACME: "ops@example.com"}
		n.putRoute(r)
		n.certify(0, "ca.example says: no such name")
		n.after(time.Minute)
		if s := n.routeStatus(); s.Generation != 0 ||
			!strings.Contains(s.Failure, "no certificate for shop.example yet: ca.example says: no such name") {
			t.Errorf("without a certificate: %+v", s)
		}
		n.certify(1, "")
		n.after(time.Minute)
		if s := n.routeStatus(); s.Generation != 1 || s.Failure != "" || text() != "shop.example 1<nil>" {
			t.Errorf("with a certificate: %+v, %s", s, text())
		}
		applied, _ := n.traffic.calls()
		away.Store(true)
		n.certify(2, "")
		n.after(time.Minute)
		if s := n.routeStatus(); s.Failure != "" || text() != "shop.example 1<nil>" {
			t.Errorf("while no voter answers: %+v, %s", s, text())
		}
		away.Store(false)
		n.after(time.Minute)
		if now, _ := n.traffic.calls(); now != applied || text() != "shop.example 2<nil>" {
			t.Errorf("renewed: %s, and the route was applied %d times again", text(), now-applied)
		}
	})
}

// The endpoint of a challenge route is the agent. It answers the authority's challenges and no other requests.
func TestChallengesAreAnswered(t *testing.T) {
	n := newNodeInRealTime(t)
	n.update(func(tx *state.Tx) {
		state.Certificates.Put(tx, "shop.example", core.HostCertificate{
			Format: 1, Host: "shop.example", Challenges: map[string]string{"token": "answer"},
		})
		state.Routes.Put(tx, "acme", core.Route{Format: 1, Name: "acme", Generation: 1, Spec: core.RouteSpec{
			Name: "acme", Driver: "noop", Listen: ":80", Protocol: core.ProtocolHTTP, Path: core.ChallengePath,
		}})
	})
	address := ""
	for deadline := time.Now().Add(time.Minute); address == ""; <-time.After(time.Millisecond) {
		if seen, err := n.traffic.Observe(t.Context(), "acme"); err == nil && len(seen.Pools) > 0 &&
			len(seen.Pools[0].Endpoints) > 0 {
			address = seen.Pools[0].Endpoints[0].Address
		} else if time.Now().After(deadline) {
			t.Fatalf("the data plane does not have the route: %+v, %v", seen, err)
		}
	}
	for _, c := range []struct{ host, path, want string }{
		{"shop.example", "/.well-known/acme-challenge/token", "200 answer"},
		{"SHOP.example.:80", "/.well-known/acme-challenge/token", "200 answer"},
		{"other.example", "/.well-known/acme-challenge/token", "404"},
		{"shop.example", "/.well-known/acme-challenge/other", "404"},
		{"shop.example", "/.well-known/acme-challenge/", "404"},
		{"shop.example", "/token", "404"},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = c.host
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if got := fmt.Sprint(resp.StatusCode, " ", string(body)); err != nil || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %s: %s, %v; want %s", c.host, c.path, got, err, c.want)
		}
	}
}
