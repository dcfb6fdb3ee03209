package setup

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/core"
)

// steadyFor is how long the services must serve after the upgrade of a node. At first their health is still that which
// the old daemon has reported.
const steadyFor = 15 * time.Second

func (s *session) listServices(ctx context.Context, m *machine) ([]core.ServiceView, error) {
	services, err := ask[[]core.ServiceView](ctx, s, m, "service", "list")
	if err != nil {
		return nil, err
	}
	return *services, nil
}

// awaitServices waits until what has served before the upgrade of a node serves again. A version that breaks a service
// would do the same on the next node.
func (s *session) awaitServices(ctx context.Context, m *machine, served follow.Served) error {
	if len(served) == 0 {
		return nil
	}

	since, needed := time.Now(), min(steadyFor, s.c.Duration("timeout")/2)
	last := fmt.Errorf("they have not served for %s yet", needed)
	return s.await(ctx, "the services after the upgrade of "+m.name, func(ctx context.Context) error {
		asked := time.Now() // a slow answer says nothing about the time that it took
		services, err := s.listServices(ctx, m)
		if err != nil {
			return err
		}

		if err := served.Check(services); err != nil {
			since, last = time.Now(), fmt.Errorf("%w; `instar status` shows why", err)
		}
		if asked.Sub(since) < needed {
			return last
		}
		return nil
	})
}

// checkServicesOf returns an error if an earlier run may have broken a service on a machine.
func (s *session) checkServicesOf(ctx context.Context, m *machine) error {
	services, err := s.listServices(ctx, m)
	if err != nil {
		return err
	}
	return follow.ServedWith(services, m.name).Check(services)
}
