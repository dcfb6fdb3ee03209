package haproxy_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// applying has the results of pending calls of Apply.
type applying map[string]chan error

// hold calls Apply for each route while another process has the lock, so that all calls wait together.
func (b *balancer) hold(ctx context.Context, d *haproxy.Driver, routes ...sdk.Route) (release func() applying) {
	b.Helper()
	free := b.busy()
	calls := applying{}
	for i, r := range routes {
		result := make(chan error, 1)
		calls[r.ID] = result
		go func() { result <- d.Apply(ctx, r) }()
		b.await("the route waits", func() bool { return d.Waiting() == i+1 })
	}
	return func() applying { free(); return calls }
}

// TestNewRoutesShareAReload: routes that wait together need one reload. Invalid ones are refused without the others,
// and Remove and Observe work in between.
func TestNewRoutesShareAReload(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	taken, err := net.Listen("tcp", b.free())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	broken := b.free()
	d := b.driver("binds", map[string]string{broken: "ssl crt /nonexistent.pem"})
	old, gone := b.route("old", blue), b.route("gone", blue)
	apply(t, d, old)
	apply(t, d, gone)

	routes := b.manyRoutes(40, blue)
	inUse, uncertified, twin, away := b.route("in-use", blue), b.route("uncertified", blue), b.route("twin",
		blue), b.route("away", blue)
	inUse.Listen, uncertified.Listen, away.Listen = taken.Addr().String(), broken, "192.0.2.1:80"
	twin.Listen, twin.Host = routes[0].Listen, strings.ToUpper(routes[0].Host)
	old = next(old, pool(2, 1, blue))
	wrong := map[string]struct {
		code sdk.Code
		word string
	}{
		"in-use": {sdk.CodeUnavailable, "in use"}, "uncertified": {sdk.CodeUnavailable, "/nonexistent.pem"},
		"twin": {sdk.CodeConflict, "both have host"}, "away": {sdk.CodeUnavailable, "does not have the address"},
	}
	before := b.reloads()
	calls := b.hold(t.Context(), d, append(routes, inUse, uncertified, twin, away, old)...)()
	removed := make(chan error, 1)
	go func() { removed <- d.Remove(t.Context(), "gone", 2, 0) }()
	for id, result := range calls {
		if o, err := d.Observe(t.Context(), "old"); err != nil || o.Generation < 1 {
			t.Errorf("Observe in between: %+v, %v", o, err)
		}
		err := <-result
		if want, bad := wrong[id]; bad {
			wantCode(t, err, want.code, want.word)
		} else if err != nil {
			t.Errorf("Apply %s: %v", id, err)
		}
	}
	if err := <-removed; err != nil {
		t.Errorf("Remove: %v", err)
	}
	if n := b.reloads() - before; n > 2 { // one for all of them, and perhaps one that closes the removed route's listener
		t.Errorf("%d reloads", n)
	}
	for _, r := range routes {
		if status, body := get(t, "http://"+r.Listen+"/", "Host", r.Host); body != "blue" {
			t.Errorf("%s: %d %q", r.Host, status, body)
		}
		if o := observe(t, d, r.ID); o.Generation != 1 || !o.Listening || o.Pools[0].Endpoints[0].State != sdk.EndpointUp {
			t.Errorf("%+v", o)
		}
	}
	for id := range wrong {
		if _, err := d.Observe(t.Context(), id); sdk.CodeOf(err) != sdk.CodeNotFound {
			t.Errorf("Observe of %s, which was refused: %v", id, err)
		}
	}
	b.Kill()
	b.start()
	wantText(t, routes[7], "blue", "Host", routes[7].Host)
}

// TestFailedReloadOfMany: if a reload fails because of the admin's configuration, it is not repeated for each route.
func TestFailedReloadOfMany(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d := b.driver()
	r := b.route("web", blue)
	apply(t, d, r)
	admin := filepath.Join(b.Dir(), "haproxy.cfg")
	sound, err := os.ReadFile(admin)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(admin, fmt.Appendf(sound, "frontend taken\n    bind %s\n", blue), 0o644); err != nil {
		t.Fatal(err)
	}
	routes := b.manyRoutes(64, blue)
	for id, result := range b.hold(t.Context(), d, append(routes, next(r, pool(2, 1, blue)))...)() {
		if err := <-result; (err == nil) != (id == "web") {
			t.Errorf("Apply %s: %v", id, err)
		}
	}
	if err := os.WriteFile(admin, sound, 0o644); err != nil {
		t.Fatal(err)
	}
	applyTogether(t, d, routes)
	wantText(t, routes[9], "blue", "Host", routes[9].Host)
}

// TestCancelledAmongOthers: a call that is cancelled in the queue changes nothing, and the others are not affected.
func TestCancelledAmongOthers(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d := b.driver()
	routes := b.manyRoutes(4, blue)
	impatient, giveUp := context.WithCancel(t.Context())
	release := b.busy()
	given := make(chan error, 1)
	go func() { given <- d.Apply(impatient, routes[0]) }()
	b.await("it waits", func() bool { return d.Waiting() == 1 })
	rest := make(chan error, len(routes))
	for _, r := range routes[1:] {
		go func() { rest <- d.Apply(t.Context(), r) }()
	}
	b.await("all wait", func() bool { return d.Waiting() == len(routes) })
	giveUp()
	if err := <-given; !errors.Is(err, context.Canceled) {
		t.Errorf("the cancelled Apply returned %v", err)
	}
	release()
	for range routes[1:] {
		if err := <-rest; err != nil {
			t.Error(err)
		}
	}
	if _, err := d.Observe(t.Context(), routes[0].ID); sdk.CodeOf(err) != sdk.CodeNotFound {
		t.Errorf("Observe of the cancelled route: %v", err)
	}
	apply(t, d, routes[0])
}

// TestMapFollows: after any change, the map in HAProxy's memory and the one on disk have the same lines, each once.
func TestMapFollows(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d := b.driver()
	routes := b.manyRoutes(3, blue)
	routes[2].Listen, routes[2].Host, routes[2].Protocol = b.free(), "", sdk.ProtocolTCP
	random := rand.New(rand.NewPCG(5, 6))
	file := filepath.Join(b.Directory(), "instar.map")
	for step := range 60 {
		i := random.IntN(len(routes))
		r := &routes[i]
		if step >= len(routes) {
			*r = next(*r, pool(1, random.IntN(4), blue), pool(2, 1+random.IntN(4), blue, blue),
				sdk.Pool{Revision: 3, Preview: random.IntN(2) == 0, Endpoints: pool(3, 0, blue).Endpoints})
		} else {
			r = &routes[step]
		}
		if r.Protocol == sdk.ProtocolHTTP && random.IntN(3) == 0 {
			r.Path = []string{"", "/a", "/b;c'd"}[random.IntN(3)]
		}
		apply(t, d, *r)
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		want := strings.Split(strings.TrimSpace(string(text)), "\n")[1:]
		master := socket.Master{Path: b.Socket()}
		procs, err := master.Processes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		w, _ := procs.Current()
		answers, err := master.Ask(t.Context(), w.PID, "show map "+file)
		if err != nil {
			t.Fatal(err)
		}
		var have []string
		for _, e := range socket.Entries(answers[0]) {
			have = append(have, e.Key+" "+e.Value)
		}
		slices.Sort(want)
		slices.Sort(have)
		if !slices.Equal(have, want) {
			t.Fatalf("step %d: HAProxy has\n%s\nwant\n%s", step, strings.Join(have, "\n"), strings.Join(want, "\n"))
		}
	}
}

// TestMoreServersThanFiles: HAProxy needs a file descriptor for each checked server. If the limit is too low, some
// routes are applied, and the error of the others says what to do.
func TestMoreServersThanFiles(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d := b.driver("slots", 100, "pools", 2, "check_interval", "1s")
	apply(t, d, b.route("web", blue))
	procs, err := socket.Master{Path: b.Socket()}.Processes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	limit := unix.Rlimit{Cur: 9000, Max: 9000} // it has some 8200 with the admin's maxconn
	if err := unix.Prlimit(procs.Master, unix.RLIMIT_NOFILE, &limit, nil); err != nil {
		t.Fatal(err)
	}
	refused := 0
	for id, result := range b.hold(t.Context(), d, b.manyRoutes(8, blue)...)() {
		if err := <-result; err != nil {
			refused++
			if !strings.Contains(err.Error(), "LimitNOFILE") {
				t.Errorf("Apply %s: %v", id, err)
			}
		}
	}
	if refused == 0 || refused == 8 {
		t.Errorf("%d of 8 routes were refused", refused)
	}
}

// TestLongPaths: many long map lines are applied together, also while the admin reloads HAProxy.
func TestLongPaths(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d := b.driver()
	routes := b.manyRoutes(40, blue)
	for i := range routes {
		routes[i].Path = fmt.Sprintf("/%s/%d", strings.Repeat("x", 1000), i)
	}
	calls := b.hold(t.Context(), d, routes...)()
	if err := b.Reload(t.Context()); err != nil {
		t.Error(err)
	}
	for id, result := range calls {
		if err := <-result; err != nil {
			t.Errorf("Apply %s: %v", id, err)
		}
	}
	for _, r := range routes {
		if status, body := get(t, "http://"+r.Listen+r.Path, "Host", r.Host); body != "blue" {
			t.Errorf("%s: %d %q", r.ID, status, body)
		}
	}
	if l := observe(t, d, routes[0].ID).Pools[0].Endpoints[0].Latency; l.Count != 1 || l.P50 <= 0 ||
		l.P50 > 10*time.Second {
		t.Errorf("after one request the latencies are %+v", l)
	}
	before := b.reloads()
	applyTogether(t, d, routes) // as they are
	for id, result := range b.hold(t.Context(), d, next(routes[3], pool(2, 1, blue)),
		next(routes[4], pool(1, 1, blue, blue)))() {
		if err := <-result; err != nil {
			t.Errorf("Apply %s again: %v", id, err)
		}
	}
	if n := b.reloads(); n != before {
		t.Errorf("%d reloads for changes that need none", n-before)
	}
}
