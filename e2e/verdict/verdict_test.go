package verdict

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/core/node/agent/tally"
	"github.com/instarhq/instar/e2e/lib/balancer"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy"
	"github.com/instarhq/instar/plugins/traffic/proxy"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

const (
	before = 30 * time.Second // in which the old revision gets the traffic; longer than a long poll
	bake   = 30 * time.Second // the default
)

// plane is a data plane with the two revisions of all releases.
type plane struct {
	driver        sdk.Traffic
	listen        string
	old, fresh    *shop
	seesAbandoned bool
}

type closingDriver interface {
	sdk.Traffic
	Close(context.Context) error
}

func newPlane(t *testing.T, driver closingDriver, config string) *plane {
	t.Helper()
	t.Cleanup(func() { must(t, driver.Close(context.Background())) })
	must(t, driver.Configure(t.Context(), sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "c1", Generation: 1, StateDir: t.TempDir(), Config: json.RawMessage(config),
	}))

	p := &plane{driver: driver, listen: sdktest.FreeAddress(t)}
	p.old, p.fresh = startShops(t)
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// release is one service whose revision 2 replaces revision 1. It is counted and judged as by the daemon, but keeps its
// traffic after a verdict, so that all its requests can be compared with the list.
type release struct {
	*plane
	t       *testing.T
	name    string
	random  *rand.Rand
	mix     mix
	version version
	clients *customers

	route   sdk.Route
	rollout core.Rollout
	tally   *tally.Tally
	got     list // of revision 2

	takenBack string // the numbers at the first verdict that asks for that
	last      answers.Verdict
}

func (p *plane) newRelease(t *testing.T, name string, random *rand.Rand, m mix, v version) *release {
	return &release{
		plane: p, t: t, name: fmt.Sprintf("%s (%s; %v)", name, v.name, m.names), random: random, mix: m, version: v,
		clients: &customers{t: t, shop: p.old, listen: p.listen, host: name, hurry: make(chan struct{})},
		tally:   tally.New(core.RouteAnswers{}),
		route: sdk.Route{
			ID: name, Host: name, Listen: p.listen, Protocol: sdk.ProtocolHTTP, Drain: 10 * time.Minute,
			Config: json.RawMessage(`{"response_timeout": "10m"}`),
		},
		rollout: core.Rollout{
			Service: name, Number: 2, From: 1, To: 2, Phase: core.RolloutVerifying,
			Steps: []core.Step{{Phase: core.RolloutVerifying}, {Phase: core.RolloutBaking, Pause: core.Duration(bake)}},
		},
	}
}

// apply gives all new requests to one revision.
func (r *release) apply(active int) {
	r.route.Generation++
	r.route.Pools = []sdk.Pool{
		{Revision: 1, Endpoints: []sdk.Endpoint{{ID: "old", Address: r.old.address}}},
		{Revision: 2, Endpoints: []sdk.Endpoint{{ID: "new", Address: r.fresh.address}}},
	}
	r.route.Pools[active-1].Weight = 1
	if err := r.driver.Apply(r.t.Context(), r.route); err != nil {
		r.t.Errorf("%s: %v", r.name, err)
	}
	r.read(active)
}

func (r *release) read(active int) {
	seen, err := r.driver.Observe(r.t.Context(), r.route.ID)
	if err != nil {
		r.t.Errorf("%s: %v", r.name, err)
		return
	}
	r.tally.Read(&seen, &core.Route{}, &r.rollout, active, time.Now())
}

// judge gives the verdict on what the node has reported.
func (r *release) judge() {
	var sum answers.Sum
	report := r.tally.Report(&r.rollout, false, time.Now())
	sum.Add(r.route.ID, &report, r.rollout.CurrentIndex())

	both := answers.Release{From: 1, To: 2}
	r.last = sum.Judge(both)
	if r.last.Action != answers.Keep && r.takenBack == "" {
		r.takenBack = sum.Describe(&r.last, both)
	}
}

// visit sends requests until the end of a time.
func (r *release) visit(length time.Duration, into *list, change func(wish, time.Duration, *rand.Rand) wish) {
	began := time.Now()
	for time.Since(began) < length {
		r.clients.send(change(r.mix.draw(r.random), time.Since(began), r.random), into)
		<-time.After(between(r.random, 0, 2*r.mix.pause))
	}
	r.clients.travelling.Wait()
}

func (r *release) play() {
	r.visit(before, &list{}, goodVersions[0].change)

	r.rollout.Phase, r.rollout.ConfirmedAt = core.RolloutBaking, time.Now()
	r.apply(2)
	r.rollout.ConfirmedAt = time.Now()

	var visits sync.WaitGroup
	visits.Go(func() { r.visit(bake, &r.got, r.version.change) })
	for end := r.rollout.ConfirmedAt.Add(bake); time.Now().Before(end); {
		<-time.After(tally.NextReading(&r.rollout, time.Now()))
		r.read(2)
		r.judge()
	}
	visits.Wait()

	close(r.clients.hurry)
	r.clients.open.Wait()
}

// differs says how instar's numbers differ from the list of the clients; empty: they are equal.
func (r *release) differs() string {
	r.read(2)
	counted, got := r.tally.Counted(), r.got

	isEqual := [4]uint64{counted.Served(), counted.Declined, counted.Errors, counted.Total() - counted.Requests} ==
		[4]uint64{got.served, got.declined, got.failed, got.unanswered}
	if r.seesAbandoned {
		isInRange := counted.Abandoned >= got.leastAbandoned && counted.Abandoned <= got.mostAbandoned
		isEqual = isEqual && isInRange && counted.Waiting == 0
	}
	if isEqual {
		return ""
	}
	return fmt.Sprintf("%s: instar has counted %+v, and the clients %+v", r.name, counted, got)
}

// playAll plays releases at the same time, and compares the numbers of each one.
func playAll(t *testing.T, releases []*release) {
	t.Helper()
	each := func(do func(*release)) {
		var all sync.WaitGroup
		for _, r := range releases {
			all.Go(func() { do(r) })
		}
		all.Wait()
	}

	each(func(r *release) { r.apply(1) })
	each((*release).play)

	// A data plane notices only after a moment that a client has left.
	noticed := time.Now().Add(30 * time.Second)
	for _, r := range releases {
		waittest.Until(t, "the numbers of "+r.name, func() bool { return r.differs() == "" || time.Now().After(noticed) })
		if difference := r.differs(); difference != "" {
			t.Error(difference)
		}
	}
}

// judgeReleases plays rounds of good and broken releases.
func judgeReleases(t *testing.T, p *plane, rounds, good, broken int) {
	t.Helper()
	var warned, takenBack int
	for round := range rounds {
		var releases []*release
		for i := range good + broken {
			seed := round*(good+broken) + i
			random := rand.New(rand.NewPCG(uint64(seed), 1))
			m, v := drawMix(random), goodVersions[seed%len(goodVersions)]
			if i >= good {
				m, v = drawPlainMix(random), brokenVersions[seed%len(brokenVersions)]
			}
			releases = append(releases, p.newRelease(t, fmt.Sprint("shop-", seed), random, m, v))
		}
		playAll(t, releases)

		for _, r := range releases[:good] {
			if r.takenBack != "" {
				t.Errorf("%s is good, and was taken back: %s", r.name, r.takenBack)
			}
			if r.last.Concern != "" && r.version.name == goodVersions[0].name {
				warned++
			}
		}
		for _, r := range releases[good:] {
			isSeen := p.seesAbandoned || !r.version.needsAbandoned
			switch {
			case r.takenBack != "":
				takenBack++
			case r.version.isPlain && isSeen:
				t.Errorf("%s has stayed: %+v", r.name, r.last)
			case r.last.Concern == "":
				t.Errorf("%s has ended without a warning: %+v", r.name, r.last)
			}
		}
	}
	t.Logf("%d of %d unchanged releases have a warning; %d of %d broken ones were taken back, and the others warn",
		warned, rounds*good/len(goodVersions), takenBack, rounds*broken)
}

func TestVerdictsBehindTheProxy(t *testing.T) {
	soak.Only(t)
	need.Processor(t)
	p := newPlane(t, proxy.New(proxy.WithLogger(hclog.NewNullLogger())), "{}")
	p.seesAbandoned = true
	judgeReleases(t, p, 8, 125, 10) // more at a time would need over 20,000 file descriptors
}

func TestVerdictsBehindHAProxy(t *testing.T) {
	soak.Only(t)
	need.Program(t, "haproxy")
	need.Processor(t)
	b, err := balancer.New(t.Context())
	must(t, err)
	t.Cleanup(func() { must(t, b.Close()) })

	config := fmt.Sprintf(`{"master_socket": %q, "directory": %q, "slots": 1}`, b.Socket(), b.Directory())
	judgeReleases(t, newPlane(t, haproxy.New(haproxy.WithLogger(hclog.NewNullLogger())), config), 1, 30, 10)
}
