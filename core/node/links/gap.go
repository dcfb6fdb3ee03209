package links

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os/exec"
	"strings"
	"time"
)

// A gap is a time in which the kernel had neither the plain tables nor their held copies, although they had something
// to guard.

// LastGap returns when this process has last closed a gap; zero: never.
func (l *Links) LastGap() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastGap
}

// keepHeld updates the held copies. Without them the plain tables still work, so a failure is only logged, and tried
// again later. The caller holds table.mu.
func (l *Links) keepHeld(definition string) {
	t := &l.table
	isCurrent := t.holder.isRunning() && t.held == definition
	if isCurrent || t.isClosed || time.Since(t.holdFailed) < retryEvery {
		return
	}

	if err := t.hold(definition); err != nil {
		if t.holdFailed.IsZero() {
			l.cfg.Logger.Warn("`nft flush ruleset` would open direct ports and projects for a moment; "+
				"preventing that needs Linux 5.13 and nft 0.9.9", "error", err)
		}
		t.holdFailed = time.Now()
		return
	}
	t.held, t.holdFailed = definition, time.Time{}
}

// noteGap records it if there is a gap now. The caller holds table.mu, and writes the tables next.
func (l *Links) noteGap(ctx context.Context, name string) {
	isUnchanged := l.table.intact != 0 && l.table.intact == rulesGeneration()
	if isUnchanged || l.table.holder.isRunning() {
		return
	}

	hasPorts, hasBridges := l.findExposed()
	arePortsOpen := hasPorts && lacksRule(ctx, "inet "+name, "goto members")
	areBridgesOpen := hasBridges && lacksRule(ctx, "ip "+name, "jump outsiders")
	if !arePortsOpen && !areBridgesOpen {
		return
	}

	l.cfg.Logger.Warn("another program has changed the table, so direct ports and projects were open to other machines",
		"table", name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.lastGap) > time.Minute { // each new time is a record in the log
		l.lastGap = now.UTC().Truncate(time.Second)
	}
}

// findExposed reports whether programs listen at direct ports, and whether containers are at the bridges of projects.
// After a reboot the tables are missing, too, but neither is the case.
func (l *Links) findExposed() (hasPorts, hasBridges bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number, g := range cmp.Or(directOf(l.saved), &direct{}).Guards {
		hasPorts = hasPorts || g.isInUse(number)
	}

	for _, at := range l.saved {
		for _, r := range at.Resolvers {
			if bridge, err := net.InterfaceByName(r.Bridge); err == nil && bridge.Flags&net.FlagRunning != 0 {
				hasBridges = true
			}
		}
	}
	return hasPorts, hasBridges
}

// lacksRule reports whether a table is known to be missing, or to have no rule with a text.
func lacksRule(ctx context.Context, table, text string) bool {
	rules, err := listTables(ctx, []string{table})
	if exit, hasRun := errors.AsType[*exec.ExitError](err); hasRun {
		return exit.Exited()
	}
	return err == nil && !strings.Contains(rules, text)
}

// closeTable leaves the work to the plain tables. A reload may have deleted them since the last look.
func (l *Links) closeTable(ctx context.Context) {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	l.table.isClosed = true
	if l.table.holder != nil {
		if err := l.writeTable(context.WithoutCancel(ctx)); err != nil {
			l.cfg.Logger.Warn("direct ports and projects may be open while instard is stopped", "error", err)
		}
	}
	l.table.release()
}
