package route_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// spec is a route with a pool for each weight, of n endpoints each.
func spec(generation uint64, n int, weights ...int) sdk.Route {
	r := sdk.Route{ID: "web", Generation: generation, Drain: time.Minute}
	for i, w := range weights {
		p := sdk.Pool{Revision: i + 1, Weight: w}
		for j := range n {
			p.Endpoints = append(p.Endpoints, sdk.Endpoint{
				ID: fmt.Sprintf("%d-%d", i+1, j), Address: fmt.Sprintf("127.0.0.1:%d", 1000*(i+1)+j),
			})
		}
		r.Pools = append(r.Pools, p)
	}
	return r
}

func applied(r sdk.Route, balance route.Balance) *route.Route {
	object := route.New(r.ID)
	object.TryConnect = func(string) error { return errors.New("refused") }
	object.Apply(r, &route.Options{Balance: balance})
	return object
}

func claim(t *testing.T, r *route.Route, ask route.ClaimOptions) *route.Flight {
	t.Helper()
	f := &route.Flight{Abort: func() {}}
	if ask.Now.IsZero() {
		ask.Now = time.Now()
	}
	if err := r.Claim(f, ask); err != nil {
		t.Fatalf("Claim: %v", err)
	}
	return f
}

func TestWeightsAreExact(t *testing.T) {
	r := applied(spec(1, 2, 90, 9, 1, 0), route.LeastInFlight)
	got := make(map[int]int)
	for range 1000 {
		f := claim(t, r, route.ClaimOptions{})
		got[f.Revision]++
		f.Done(route.Outcome{Now: time.Now()})
	}
	if got[1] != 900 || got[2] != 90 || got[3] != 10 || got[4] != 0 {
		t.Errorf("of 1000 requests the pools got %v", got)
	}
}

func TestBalance(t *testing.T) {
	r := applied(spec(1, 3, 1), route.LeastInFlight)
	busy := claim(t, r, route.ClaimOptions{})
	for range 10 {
		f := claim(t, r, route.ClaimOptions{})
		if f.Endpoint == busy.Endpoint {
			t.Fatal("the busy endpoint got a request while others are idle")
		}
		f.Done(route.Outcome{Now: time.Now()})
	}
	r = applied(spec(1, 3, 1), route.RoundRobin)
	got := make(map[string]int)
	for range 30 {
		got[claim(t, r, route.ClaimOptions{}).Endpoint.ID]++
	}
	if len(got) != 3 || got["1-0"] != 10 || got["1-1"] != 10 {
		t.Errorf("round robin gave %v", got)
	}
}

func TestDownEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := applied(spec(1, 2, 1), route.RoundRobin)
		f := claim(t, r, route.ClaimOptions{})
		down := f.Endpoint
		f.Unreached("refused")
		if err := r.Claim(f, route.ClaimOptions{Now: time.Now()}); err != nil || f.Endpoint == down {
			t.Fatalf("after a refused dial the same request gets %v, %v", f.Endpoint, err)
		}
		f.Unreached("refused")
		if err := r.Claim(f, route.ClaimOptions{Now: time.Now()}); !errors.Is(err, route.ErrUnreachable) {
			t.Fatalf("with all endpoints tried: %v", err)
		}
		f.Reset()
		// All are down: another request tries nevertheless, because that is cheaper than being wrong.
		claim(t, r, route.ClaimOptions{}).Done(route.Outcome{Now: time.Now()})

		up := claim(t, r, route.ClaimOptions{})
		up.Reached()
		for range 10 {
			if g := claim(t, r, route.ClaimOptions{}); g.Endpoint != up.Endpoint {
				t.Fatal("a request went to the endpoint that is down")
			}
		}
		<-time.After(time.Hour)
		for range 10 {
			if g := claim(t, r, route.ClaimOptions{}); g.Endpoint != up.Endpoint {
				t.Fatal("a request had to try an endpoint that is known to be down")
			}
		}
	})
}

// An endpoint that is down is dialled in the background: after 250 ms, and then with back-off up to 5 s. When it
// accepts a connection, it gets requests again.
func TestDownEndpointsAreProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := applied(spec(1, 2, 1), route.RoundRobin)
		var mu sync.Mutex
		var asked []time.Duration
		began := time.Now()
		r.TryConnect = func(string) error {
			mu.Lock()
			defer mu.Unlock()
			asked = append(asked, time.Since(began))
			if len(asked) < 8 {
				return errors.New("refused")
			}
			return nil
		}
		down, late := claim(t, r, route.ClaimOptions{}), claim(t, r, route.ClaimOptions{})
		for late.Endpoint != down.Endpoint {
			late = claim(t, r, route.ClaimOptions{})
		}
		down.Unreached("refused")
		late.Unreached("refused") // found out beside the first, and changes nothing
		r.Apply(spec(2, 2, 1), &route.Options{})
		<-time.After(time.Minute)
		synctest.Wait()
		var want []time.Duration
		for _, milliseconds := range []int{250, 750, 1750, 3750, 7750, 12750, 17750, 22750} {
			want = append(want, time.Duration(milliseconds)*time.Millisecond)
		}
		if !slices.Equal(asked, want) {
			t.Errorf("asked after %v, want %v", asked, want)
		}
		if state := r.Observe(time.Now()).Pools[0].Endpoints[0].State; state != sdk.EndpointUp {
			t.Errorf("after it took a connection it is %s", state)
		}
	})
}

func TestHasOther(t *testing.T) {
	r := applied(spec(1, 2, 1), route.RoundRobin)
	first := claim(t, r, route.ClaimOptions{})
	if !first.HasOther() {
		t.Error("with two endpoints that are up there is another one")
	}
	first.Unreached("refused")
	if second := claim(t, r, route.ClaimOptions{}); second.HasOther() {
		t.Error("the other endpoint is known to be down")
	}
}

func TestPoolWithoutEndpointsLeavesItsShare(t *testing.T) {
	s := spec(1, 1, 1, 1)
	s.Pools[0].Endpoints = nil
	r := applied(s, route.LeastInFlight)
	for range 10 {
		if f := claim(t, r, route.ClaimOptions{}); f.Revision != 2 {
			t.Fatalf("revision %d, which has no endpoint", f.Revision)
		}
	}
	var f route.Flight
	if err := applied(spec(1, 1, 0), route.LeastInFlight).Claim(&f,
		route.ClaimOptions{Now: time.Now()}); !errors.Is(err, route.ErrNoEndpoint) {
		t.Errorf("no pool has a weight: %v", err)
	}
}

func TestPreview(t *testing.T) {
	s := spec(1, 1, 1, 0, 0)
	s.Pools[1].Preview = true
	r := applied(s, route.LeastInFlight)
	r.Hold(sdk.HoldLimits{})
	defer r.Release()
	if f := claim(t, r, route.ClaimOptions{Preview: 2}); f.Revision != 2 || !f.Preview {
		t.Errorf("the preview went to revision %d", f.Revision)
	}
	for _, revision := range []int{1, 3, 7} {
		var f route.Flight
		if err := r.Claim(&f, route.ClaimOptions{Now: time.Now(), Preview: revision}); !errors.Is(err, route.ErrNoPreview) {
			t.Errorf("preview of revision %d: %v", revision, err)
		}
	}
}

// I7 and I8 for one route: no claim gets an endpoint of a pool that was replaced before the claim began.
func TestNoClaimAfterApply(t *testing.T) {
	r := applied(spec(1, 2, 1), route.LeastInFlight)
	var done atomic.Uint64 // generation whose Apply has returned
	done.Store(1)
	var wg sync.WaitGroup
	stop := make(chan struct{})
	for range 4 {
		wg.Go(func() {
			f := &route.Flight{Abort: func() {}}
			for {
				select {
				case <-stop:
					return
				default:
				}
				least := done.Load()
				if err := r.Claim(f, route.ClaimOptions{Now: time.Now()}); err != nil {
					t.Error(err)
					return
				}
				if uint64(f.Revision) < least {
					t.Errorf("claimed revision %d after Apply of %d had returned", f.Revision, least)
				}
				f.Done(route.Outcome{Now: time.Now()})
			}
		})
	}
	for g := uint64(2); g < 2000; g++ {
		s := spec(g, 2, 1)
		s.Pools[0].Revision = int(g)
		for i := range s.Pools[0].Endpoints {
			s.Pools[0].Endpoints[i].ID = fmt.Sprint(g, "-", i)
		}
		r.Apply(s, &route.Options{})
		done.Store(g)
	}
	close(stop)
	wg.Wait()
	if o := r.Observe(time.Now()); len(o.Draining) != 0 {
		t.Errorf("with nothing in flight, draining is %v", o.Draining)
	}
}

func TestDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := applied(spec(1, 1, 1), route.LeastInFlight)
		var aborted atomic.Int64
		stays, ends := claim(t, r, route.ClaimOptions{}), claim(t, r, route.ClaimOptions{})
		stays.Abort = func() { aborted.Add(1) }
		ends.Abort = func() { t.Error("a flight that had ended was aborted") }
		next := spec(2, 1, 0, 1)
		next.Pools = next.Pools[1:]
		r.Apply(next, &route.Options{})
		o := r.Observe(time.Now())
		if len(o.Draining) != 1 || o.Draining[0].InFlight != 2 || o.Draining[0].State != sdk.EndpointDraining {
			t.Fatalf("draining is %+v", o.Draining)
		}
		ends.Done(route.Outcome{Now: time.Now()})
		<-time.After(59 * time.Second)
		synctest.Wait()
		if aborted.Load() != 0 {
			t.Fatal("aborted before the deadline")
		}
		<-time.After(2 * time.Second)
		synctest.Wait()
		if n := aborted.Load(); n != 1 {
			t.Fatalf("aborted %d times after the deadline", n)
		}
		stays.Done(route.Outcome{Aborted: true, Now: time.Now()})
		if !r.IsDrained() {
			t.Error("not quiet after the last flight")
		}
	})
}

func TestEndpointComesBackWhileItDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := applied(spec(1, 1, 1), route.LeastInFlight)
		f := claim(t, r, route.ClaimOptions{})
		f.Abort = func() { t.Error("aborted, though the endpoint is back") }
		r.Apply(sdk.Route{ID: "web", Generation: 2, Drain: time.Second}, &route.Options{})
		r.Apply(spec(3, 1, 1), &route.Options{})
		<-time.After(time.Hour)
		synctest.Wait()
		o := r.Observe(time.Now())
		if len(o.Draining) != 0 || o.Pools[0].Endpoints[0].InFlight != 1 || o.Pools[0].Endpoints[0].State != sdk.EndpointUp {
			t.Errorf("observed %+v", o)
		}
		f.Done(route.Outcome{Now: time.Now()})
	})
}

// After a switch the old pool stays warm: its requests continue, and its connections, which have no end of their own,
// get the route's drain, unless the traffic comes back before.
func TestWarmPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := applied(spec(1, 1, 1, 0), route.LeastInFlight)
		aborted := make(map[string]int)
		fly := func(name string, endless bool) *route.Flight {
			f := claim(t, r, route.ClaimOptions{})
			f.Abort = func() { aborted[name]++ }
			if endless {
				f.MarkLongLived()
			}
			return f
		}
		wait := func(d time.Duration, want int) {
			t.Helper()
			<-time.After(d)
			synctest.Wait()
			if aborted["connection"] != want || aborted["request"] != 0 {
				t.Fatalf("aborted: %v; want %d connections", aborted, want)
			}
		}
		request, connection, upgraded := fly("request", false), fly("connection", true), fly("connection", false)
		r.Apply(spec(2, 1, 0, 1), &route.Options{})
		if e := r.Observe(time.Now()).Pools[0].Endpoints[0]; e.InFlight != 3 || e.State != sdk.EndpointUp {
			t.Errorf("observed %+v", e)
		}
		wait(50*time.Second, 0)
		r.Apply(spec(3, 1, 1, 0), &route.Options{}) // a rollback
		wait(time.Hour, 0)
		r.Apply(spec(4, 1, 0, 1), &route.Options{})
		wait(50*time.Second, 0)
		r.Apply(spec(5, 1, 0, 2), &route.Options{}) // another change begins no new time
		wait(20*time.Second, 1)
		upgraded.MarkLongLived() // too late
		wait(time.Hour, 2)
		for _, f := range []*route.Flight{request, connection, upgraded} {
			f.Done(route.Outcome{Now: time.Now()})
		}
	})
}

func TestCounters(t *testing.T) {
	r := applied(spec(1, 1, 1), route.LeastInFlight)
	for _, o := range []route.Outcome{
		{Latency: time.Millisecond},
		{Failed: true, Latency: time.Millisecond},
		{Aborted: true},
		{Failed: true, Aborted: true},
	} {
		o.Now = time.Now()
		claim(t, r, route.ClaimOptions{}).Done(o)
	}
	claim(t, r, route.ClaimOptions{}).Unreached("")
	e := r.Observe(time.Now()).Pools[0].Endpoints[0]
	if e.Requests != 2 || e.Errors != 1 || e.InFlight != 0 || e.Latency.Count != 2 {
		t.Errorf("counted %+v; aborted requests are not errors, and undelivered ones do not count as requests", e)
	}
	refused := claim(t, r, route.ClaimOptions{})
	refused.Unreached("refused")
	refused.GiveUp()
	e = r.Observe(time.Now()).Pools[0].Endpoints[0]
	if e.Requests != 3 || e.Errors != 2 || e.State != sdk.EndpointDown {
		t.Errorf("after a refused dial: %+v", e)
	}
}

func BenchmarkClaim(b *testing.B) {
	r := applied(spec(1, 3, 1, 1), route.LeastInFlight)
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		f := &route.Flight{Abort: func() {}}
		for p.Next() {
			now := time.Now()
			if err := r.Claim(f, route.ClaimOptions{Now: now}); err != nil {
				b.Fatal(err)
			}
			f.Done(route.Outcome{Latency: time.Millisecond, Now: now})
		}
	})
}
