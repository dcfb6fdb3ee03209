package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// drillAllowance is how many seconds more than a lost site a drill may take.
const drillAllowance = 10

// measureSite runs a drill of the newest backup, and then restores the site from it.
func measureSite(ctx context.Context, s *site, instar *side) error {
	syscall.Sync()
	began := time.Now()
	if err := s.instar(ctx, "backup", "drill", "db"); err != nil {
		return err
	}
	instar.note(drillTime, time.Since(began).Seconds())

	took, err := s.loseAndRestore(ctx, instar.repository)
	instar.note(siteTime, took.Seconds())
	return err
}

// measureOnlySite makes one backup, and calls measureSite in each round.
func measureOnlySite(ctx context.Context, s *site, instar *side, rounds int) error {
	if err := s.instar(ctx, append([]string{"backup", "init", instar.repository}, s.access()...)...); err != nil {
		return err
	}
	if err := s.instar(ctx, "backup", "create"); err != nil {
		return err
	}

	for range rounds {
		if err := measureSite(ctx, s, instar); err != nil {
			return err
		}
	}
	return nil
}

// judgeDrill is judge for the drill and the lost site.
func judgeDrill(store string, instar samples) (rows []report.Row, missed error) {
	for _, metric := range []string{siteTime, drillTime} {
		value := report.Median(instar[metric])
		rows = append(rows, report.Row{Case: store, Subject: "instar", Metric: metric, Value: value, Unit: "s"})
	}
	if more := rows[1].Value - rows[0].Value; more > drillAllowance {
		missed = fmt.Errorf("%s: a drill takes %.1f s more than a lost site; the target is %d s", store, more, drillAllowance)
	}
	return rows, missed
}
