package backup

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// stuckFor is how long services must be stuck before they count as down. The leader may not have seen their data yet.
const stuckFor = 5 * time.Second

// sayLacks lists what the services need and this machine does not have, before the long wait for the data.
func (s *site) sayLacks(ctx context.Context) error {
	services, err := s.api.RestoredServices(ctx)
	if err != nil {
		return err
	}

	var lacks []string
	needers := map[string][]string{}
	for _, service := range services.Items {
		for _, lack := range service.Lacks {
			if needers[lack] == nil {
				lacks = append(lacks, lack)
			}
			needers[lack] = append(needers[lack], service.Service)
		}
	}

	for _, lack := range lacks {
		s.report.Warn("%s cannot serve on this machine: %s", english.Some(needers[lack], 5), lack)
	}
	if len(lacks) > 0 {
		s.report.Note("the rest is restored now. The former configurations are in `instar backup files nodes`")
	}
	return nil
}

// awaitServices waits until each service that served at the backup serves again, or cannot.
func (s *site) awaitServices(ctx context.Context) error {
	var all []core.RestoredService
	fewest, progressed, hoped := -1, time.Now(), time.Now()
	err := follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		answer, err := s.api.RestoredServices(ctx)
		if err != nil {
			return "", err
		}
		all = answer.Items
		s.down = slices.DeleteFunc(slices.Clone(all), func(r core.RestoredService) bool { return r.Problem == "" })

		// A service may have failed only because another one was not there yet.
		if fewest < 0 || len(s.down) < fewest {
			fewest, progressed, hoped = len(s.down), time.Now(), time.Now()
			s.retryFailed(ctx)
		}

		var names []string
		for _, r := range s.down {
			names = append(names, r.Service)
			if !r.Stuck && time.Since(progressed) < r.Deadline.Std() {
				hoped = time.Now()
			}
		}
		if len(names) == 0 || time.Since(hoped) > stuckFor {
			return "", nil
		}
		return "waiting for " + english.Some(names, 5), nil
	})
	if err != nil {
		return err
	}
	return s.sayServices(ctx, all)
}

// retryFailed ends the back-off of the services that are down.
func (s *site) retryFailed(ctx context.Context) {
	for _, r := range s.down {
		view, _ := s.api.Service(ctx, r.Service, 0) // without an answer, the back-off ends by itself
		isPausing := view.Service.Backoff != nil && view.Service.Backoff.Until.After(time.Now())
		if isPausing && view.Running == 0 && len(r.Lacks) == 0 {
			_, _ = s.api.Restart(ctx, connect.Write(s.c), r.Service) // a rollout refuses it, and retries by itself
		}
	}
}

// sayServices says how the services are that are not down.
func (s *site) sayServices(ctx context.Context, awaited []core.RestoredService) error {
	services, err := connect.All(ctx, s.api.Services, client.List{})
	for _, v := range services {
		name := v.Service.Name
		isIt := func(r core.RestoredService) bool { return r.Service == name }
		switch {
		case slices.ContainsFunc(s.down, isIt):
		case v.Service.Count == 0:
			s.report.Note("service %s is scaled to 0", name)
		case slices.ContainsFunc(awaited, isIt):
			s.report.Note("service %s is healthy, with revision %d", name, v.Service.Active)
		default:
			s.report.Warn("service %s did not serve when the backup was made; see `instar status %[1]s`", name)
		}
	}
	return err
}

// checkOutcome returns an error unless all data is back, and all that served serves again (I13).
func (s *site) checkOutcome(ctx context.Context) error {
	var faults []string
	if s.dataFailures != nil {
		faults = append(faults, "not all data: "+s.dataFailures.Error())
	}
	for _, r := range s.down {
		faults = append(faults, "service "+r.Service+" does not serve: "+table.Clean(r.Problem))
	}
	if len(faults) == 0 {
		return nil
	}

	if !ui.ForPrograms(s.c) {
		s.sayPausedTargets(ctx, s.api)
	}
	return ui.Failed("the cluster is restored, but %s", strings.Join(faults, "\n")).
		WithHint("correct that, and repeat the command. `instar status` says more, and where other data is. " +
			"Backups are paused until `instar backup resume`")
}
