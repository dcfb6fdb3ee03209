package tally_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/core/node/agent/tally"
	"github.com/instarhq/instar/sdk"
)

// release is a rollout from revision 1 to 2, with a data plane on each node.
type release struct {
	rollout core.Rollout
	now     time.Time
	nodes   []*node
	records int
}

var second = answers.Release{From: 1, To: 2}

type node struct {
	tally  *tally.Tally
	seen   sdk.Observation
	stored core.RouteAnswers
}

func newRelease(nodes int, bake time.Duration) *release {
	r := &release{now: time.Unix(1e9, 0), rollout: core.Rollout{
		Service: "shop", Number: 2, From: 1, To: 2, Phase: core.RolloutVerifying,
		Steps: []core.Step{
			{Phase: core.RolloutVerifying}, {Phase: core.RolloutCanary}, {Phase: core.RolloutBaking, Pause: core.Duration(bake)},
		},
	}}
	for range nodes {
		r.nodes = append(r.nodes, &node{tally: tally.New(core.RouteAnswers{}), seen: emptyPlane()})
	}
	r.read(0)
	return r
}

func emptyPlane() sdk.Observation {
	return sdk.Observation{Pools: []sdk.PoolObservation{
		{Revision: 1, Weight: 1, Endpoints: []sdk.EndpointObservation{{ID: "old"}}},
		{Revision: 2, Endpoints: []sdk.EndpointObservation{{ID: "new"}}},
	}}
}

func (n *node) answer(revision int, requests, errors uint64) {
	e := &n.seen.Pools[revision-1].Endpoints[0]
	e.Requests, e.Errors = e.Requests+requests, e.Errors+errors
}

func (r *release) enter(phase core.RolloutPhase) {
	r.rollout.Phase, r.rollout.ConfirmedAt = phase, r.now
	if phase == core.RolloutBaking {
		for _, n := range r.nodes {
			n.seen.Pools[0].Weight = 0
		}
	}
	r.read(0)
}

// read lets time pass and all nodes read their data planes. It returns what the leader knows then.
func (r *release) read(after time.Duration) *answers.Sum {
	r.now = r.now.Add(after)
	active := 1
	if r.rollout.Phase == core.RolloutBaking {
		active = 2
	}

	sum := &answers.Sum{}
	for _, n := range r.nodes {
		n.tally.Read(&n.seen, &core.Route{}, &r.rollout, active, r.now)
		if report := n.tally.Report(&r.rollout, false, r.now); report != n.stored {
			n.stored = report
			r.records++
		}
		sum.Add("shop", &n.stored, r.rollout.CurrentIndex())
	}
	return sum
}

// play runs a release under random traffic. It returns for how many seconds the new revision has served until it was
// taken back (0: it was not), and the last concern.
func play(random *rand.Rand, rate int, errors [2]float64, canary float64) (seconds int, concern core.EvidenceConcern) {
	r := newRelease(1+random.IntN(5), 30*time.Second)
	send := func(weight float64) {
		for range rate {
			revision, failed := 1, uint64(0)
			if random.Float64() < weight {
				revision = 2
			}
			if random.Float64() < errors[revision-1] {
				failed = 1
			}
			r.nodes[random.IntN(len(r.nodes))].answer(revision, 1, failed)
		}
	}
	for range 30 {
		send(0)
	}

	for _, weight := range []float64{canary, 1} {
		switch weight {
		case 0:
			continue
		case 1:
			r.enter(core.RolloutBaking)
		default:
			r.enter(core.RolloutCanary)
		}

		for range 30 {
			send(weight)
			seconds++
			concern = r.read(time.Second).Judge(second).Concern
			if concern == core.ConcernBroken {
				return seconds, concern
			}
		}
	}
	return 0, concern
}

func TestGoodReleasesAreNeverTakenBack(t *testing.T) {
	warned := 0
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 1))
		errors := [2]float64{0.05 * random.Float64(), 0.05 * random.Float64()}
		if seed%2 == 0 {
			errors = [2]float64{0.05, 0.05}
		}

		seconds, concern := play(random, 1<<random.IntN(7), errors, []float64{0, 0.05, 0.5}[seed%3])
		if seconds != 0 {
			t.Errorf("seed %d: taken back after %d s, with the error rates %v", seed, seconds, errors)
		}
		if concern != "" && errors[0] == errors[1] {
			warned++
		}
	}

	if warned > 5 {
		t.Errorf("%d of 500 releases with an unchanged error rate end with a warning", warned)
	}
}

func TestBrokenReleaseIsKnownWithItsTwentiethAnswer(t *testing.T) {
	for seed := range uint64(100) {
		rate := []int{1, 2, 5, 20}[seed%4]
		if seconds, _ := play(rand.New(rand.NewPCG(seed, 2)), rate, [2]float64{0.05, 1}, 0); seconds != 20/rate {
			t.Errorf("seed %d: at %d requests a second, it is taken back after %d s", seed, rate, seconds)
		}
	}
}

func TestReleaseDuringAnOutageGoesOn(t *testing.T) {
	for name, fail := range map[string]func(*node){
		"errors":       func(n *node) { n.answer(1, 6, 6) },
		"a crash loop": func(n *node) { n.seen.Unserved += 6 },
	} {
		r := newRelease(1, time.Minute)
		r.nodes[0].answer(1, 1e9, 0)
		r.read(time.Minute)
		fail(r.nodes[0])
		r.read(time.Minute)

		r.enter(core.RolloutBaking)
		r.nodes[0].answer(2, 50, 50)
		if v := r.read(time.Second).Judge(second); v.Concern != core.ConcernBothFail {
			t.Errorf("%s after good years: %q by %+v", name, v.Concern, v.Compared)
		}
	}
}

func TestEachRequestOfClientsCountsOnce(t *testing.T) {
	r := newRelease(1, time.Hour)
	n := r.nodes[0]
	n.answer(2, 7, 7) // smoke checks, or an earlier rollout of a warm revision
	r.enter(core.RolloutBaking)
	n.answer(2, 100, 1)
	r.read(time.Minute)

	n.tally = tally.New(n.stored) // the daemon restarts
	r.read(time.Minute)
	n.answer(2, 10, 0)
	r.read(time.Minute)

	n.seen = emptyPlane() // the data plane restarts
	n.answer(2, 5, 1)
	if got := r.read(time.Minute).Total.New; got != (core.Answers{Requests: 115, Errors: 2}) {
		t.Errorf("counted %+v", got)
	}

	r.rollout.Suspended = "node n2 shuts down"
	n.answer(2, 500, 500)
	r.read(time.Second)
	n.answer(2, 500, 500)
	r.rollout.Suspended = ""
	if got := r.read(time.Second).Total.New; got.Errors != 0 {
		t.Errorf("counted %+v during a shutdown", got)
	}
}

func TestLongBakeCostsFewRecordsAndEndsWithAllAnswers(t *testing.T) {
	for rate, most := range map[uint64]int{0: 0, 100: 30} {
		r := newRelease(1, 3*time.Hour)
		r.enter(core.RolloutBaking)

		sent, end := uint64(0), r.now.Add(3*time.Hour)
		for next := time.Second; r.now.Add(next).Before(end); next = tally.NextReading(&r.rollout, r.now) {
			r.nodes[0].answer(2, rate, rate/50)
			sent += rate
			r.read(next)
		}

		if counted := r.nodes[0].stored.Total.New.Requests; r.records > most || counted != sent {
			t.Errorf("%d records have %d of %d requests", r.records, counted, sent)
		}
	}
}
