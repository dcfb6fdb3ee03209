package analysis

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
)

// service is a simulated service with two revisions during a canary.
type service struct {
	rate     float64 // requests a second, for both revisions
	errors   float64 // share of failed requests
	bursts   bool    // most errors come at the same time, as when a database is away
	later    time.Duration
	moreErr  float64 // of the new revision
	moreWork float64 // factor of its CPU time
	idle     float64 // cores that each instance of both revisions uses for work in the background
}

// step simulates one step of five minutes, and returns its outcome.
func (s service) step(random *rand.Rand, weight float64) core.Outcome {
	const pause = 5 * time.Minute
	spec := &core.AnalysisSpec{Errors: 0.005, Latency: 0.2, CPU: 0.3, Requests: 100}
	in := Input{Spec: spec, HTTP: true, Latency: true}
	sides := [2]*Side{&in.New, &in.Old}
	for i := range sides {
		sides[i].Revision, sides[i].Instances, sides[i].Latencies = 2-i, 3, &measure.Histogram{}
	}
	begin := time.Unix(1_800_000_000, 0)
	warmUp := WarmUp(pause)
	for elapsed := measure.Step; elapsed <= pause-warmUp; elapsed += measure.Step {
		errorRate := s.errors
		if s.bursts {
			errorRate = 0
			if random.Float64() < 0.05 {
				errorRate = 20 * s.errors
			}
		}
		in.At = begin.Add(elapsed)
		for i, side := range sides {
			share, failing, later, work := 1-weight, errorRate, time.Duration(0), 1.0
			if i == 0 {
				share, failing, later, work = weight, errorRate+s.moreErr, s.later, 1+s.moreWork
			}
			n := poisson(random, s.rate*share*measure.Step.Seconds())
			for range n {
				if random.Float64() < failing {
					side.Errors++
				}
				side.Latencies.Add(later+time.Duration(20e6*math.Exp(random.NormFloat64()*0.6)), 1)
			}
			side.Requests += float64(n)
			side.Newest = in.At
			if n > 0 { // 5 ms for each request, with noise, and 0.5 % of a core for each instance that does nothing
				used := float64(n)*0.005*work*math.Exp(random.NormFloat64()*0.2) + 3*(0.005+s.idle)*measure.Step.Seconds()
				side.CPU = append(side.CPU, used/float64(n))
				side.Rate = side.Requests / elapsed.Seconds()
			}
		}
		in.Last = elapsed == pause-warmUp
		in.Before, in.Elapsed = elapsed-measure.Step, elapsed
		if !in.Last && Look(in.Before, elapsed) == 0 {
			continue
		}
		if v := Judge(&in); v.Outcome != "" {
			return v.Outcome
		}
	}
	return core.OutcomeInconclusive
}

// rollout simulates steps of 5, 25 and 50 %. A step without enough requests is repeated, as with without_data = "wait".
func (s service) rollout(random *rand.Rand) (fails bool, at float64) {
	for _, weight := range []float64{0.05, 0.25, 0.5} {
		for {
			outcome := s.step(random, weight)
			if outcome == core.OutcomeFail {
				return true, weight
			}
			if outcome == core.OutcomePass {
				break
			}
		}
	}
	return false, 1
}

func poisson(random *rand.Rand, mean float64) int {
	if mean > 50 {
		return max(0, int(math.Round(mean+math.Sqrt(mean)*random.NormFloat64())))
	}
	n, p := 0, math.Exp(-mean)
	for sum, u := p, random.Float64(); u > sum; sum += p {
		n++
		p *= mean / float64(n)
	}
	return n
}

// TestSimulation states how often a rollout of a good revision fails, and how often one of a bad revision does not. The
// documentation has these figures.
func TestSimulation(t *testing.T) {
	const runs = 200
	for _, c := range []struct {
		name string
		service
		least, most float64 // of the rollouts fail
	}{
		{"good, 10 requests a second", service{rate: 10, errors: 0.001}, 0, 0.005},
		{"good, 50 requests a second", service{rate: 50, errors: 0.001}, 0, 0.005},
		{"good, 2 % errors in bursts", service{rate: 50, errors: 0.02, bursts: true}, 0, 0.01},
		{"good, 5 % of a core in the background", service{rate: 50, errors: 0.001, idle: 0.05}, 0, 0.005},
		{"good, 5 % slower", service{rate: 50, errors: 0.001, later: time.Millisecond}, 0, 0.005},
		{"2 % errors, 10 requests a second", service{rate: 10, errors: 0.001, moreErr: 0.02}, 0.99, 1},
		{"2 % errors, 50 requests a second", service{rate: 50, errors: 0.001, moreErr: 0.02}, 1, 1},
		{"80 ms later, 10 requests a second", service{rate: 10, errors: 0.001, later: 80 * time.Millisecond}, 1, 1},
		{"twice the CPU time, 50 requests a second", service{rate: 50, errors: 0.001, moreWork: 1}, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(16, 1))
			failed, first := 0, 0
			for range runs {
				if fails, at := c.rollout(random); fails {
					failed++
					if at < 0.1 {
						first++
					}
				}
			}
			share := float64(failed) / runs
			text := fmt.Sprintf("%.2f %% of %d rollouts fail, %.1f %% in the first step",
				100*share, runs, 100*float64(first)/runs)
			t.Log(text)
			if share < c.least || share > c.most {
				t.Error(text)
			}
		})
	}
}

// A step can last for days. A revision that becomes bad late in it is found as soon as one that was bad from the
// beginning.
func TestLooksAreAtMostAMinuteApart(t *testing.T) {
	last, number := time.Duration(0), 0
	for now := measure.Step; now <= 24*time.Hour; now += measure.Step {
		if k := Look(now-measure.Step, now); k != 0 {
			number++
			if k != number {
				t.Fatalf("look %d has the number %d", number, k)
			}
			last = now
		}
		if now-last >= time.Minute {
			t.Fatalf("no look between %s and %s", last, now)
		}
	}
}
