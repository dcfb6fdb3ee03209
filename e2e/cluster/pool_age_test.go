package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// footprint is what the leader holds after some replacements.
type footprint struct{ objects, heap float64 }

func (s *poolSite) gauge(name string) float64 {
	metrics, err := s.api().Metrics(s.Ctx)
	harness.FailOn(s.T, err)
	line := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(metrics)
	if line == nil {
		s.T.Fatalf("there is no metric %s", name)
	}
	value, err := strconv.ParseFloat(string(line[1]), 64)
	harness.FailOn(s.T, err)
	return value
}

// footprint waits until the cluster has forgotten the old machines.
func (s *poolSite) footprint(machines int) footprint {
	running := s.awaitMachines(machines)
	boots, err := s.pool.Boots()
	harness.FailOn(s.T, err)
	s.await("the end of the removed members", func() error {
		for name := range boots {
			member, err := s.api().StoredObject(s.Ctx, core.KindMember, name, 0)
			if slices.Contains(running, name) != (member != nil) {
				return errors.Join(fmt.Errorf("%s is stored as %q", name, member), err)
			}
		}
		return nil
	})

	// The goal of the collector is a multiple of what its last run has left.
	return footprint{objects: s.gauge("instar_store_objects"), heap: s.gauge("go_memstats_next_gc_bytes")}
}

func TestHundredMachinesLeaveNothingBehind(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const machines = 5
	s := openPoolSite(t, 40*time.Minute)
	defer s.LogIfFailed()
	leader, err := s.Leader(s.Ctx)
	harness.FailOn(t, err)
	s.At = leader

	s.pool.Min, s.pool.Max = machines, machines
	s.pool.More = "rollout {\n bake = \"0s\"\n max_surge = 5\n}"
	s.release("first")
	customers := s.serve(2, small, 0)

	replace := func(times int) footprint {
		for range times / machines {
			s.Must("service", "restart", "-wait", "workers")
			s.Must("wait", "workers")
		}
		return s.footprint(machines)
	}
	young, old := replace(10), replace(90)
	customers.Leave(t)

	boots, err := s.pool.Boots()
	t.Logf("%d machines have run (%v); after 10: %+v; after 100: %+v", len(boots), err, young, old)
	const problems = 2 // they are stored a minute after they begin, so one count may lack them
	if len(boots) < 100+machines || old.objects > young.objects+problems || old.heap > 1.5*young.heap {
		t.Error("the leader has grown, or too few machines were replaced")
	}
}
