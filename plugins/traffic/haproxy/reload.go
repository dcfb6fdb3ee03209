package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// loadShape makes HAProxy load the configuration of a change, with a reload if the shape differs from the loaded one.
// Requests whose listener cannot be opened are refused. After a reload, HAProxy has the map of mapped.
func (d *Driver) loadShape(ctx context.Context, t *target, c *change, mapped *layout.State) (plane, error) {
	p, err := t.plane(ctx)
	if err != nil {
		return p, err
	}
	c.next.Version = p.version
	rendering := t.renderer.Render(c.staged())
	if loaded, err := p.hasShape(ctx, rendering.Marker); err != nil || loaded {
		return p, unavailable(err)
	}
	if c.refuseMatching(p.findOccupied(ctx, c.before, c.next)) {
		return d.loadShape(ctx, t, c, mapped)
	}
	if err := t.writeIfChanged(layout.MapFile, mapped.MapText()); err != nil {
		return p, err
	}
	if err := t.writeConfig(rendering); err != nil {
		return p, err
	}
	ctx = c.detach(ctx)
	loaded, err := d.reload(ctx, t, rendering.Marker)
	var rejection *rejectionError
	if errors.As(err, &rejection) {
		if rejection.unclear {
			err = sdk.Unavailable(time.Second, "%w%s", err, p.explainOpenFiles(ctx, c))
		}
		wrong := make(map[layout.Subject]error)
		for _, line := range rejection.lines {
			wrong[rendering.Subject(line)] = err
		}
		if c.refuseMatching(wrong) {
			return d.loadShape(ctx, t, c, mapped)
		}
	}
	if err == nil {
		t.known.worker, t.known.routes = loaded.pid, mapped.Routes // HAProxy has read this map from the file
	}
	return loaded, err
}

// explainOpenFiles returns a hint for a failed reload if HAProxy needs more open files than its limit: it needs one for
// each server that it can check.
func (p plane) explainOpenFiles(ctx context.Context, c *change) string {
	answers, err := p.ask(ctx, "show info")
	limits, unknown := os.ReadFile(fmt.Sprintf("/proc/%d/limits", p.target.seen.Load()))
	if err != nil || unknown != nil {
		return ""
	}
	has, most := maxSockets.FindStringSubmatch(answers[0]), maxFiles.FindSubmatch(limits)
	if has == nil || most == nil {
		return ""
	}
	now, _ := strconv.Atoi(has[1])            // digits
	limit, _ := strconv.Atoi(string(most[1])) // digits
	need := now + c.next.Slots() - c.before.Slots()
	if need <= limit {
		return ""
	}
	return fmt.Sprintf("; HAProxy needs %d open files, and its limit is %d: raise LimitNOFILE of its service, or "+
		"lower slots or pools of the target", need, limit)
}

var (
	maxSockets = regexp.MustCompile(`(?m)^Maxsock: (\d+)`)
	maxFiles   = regexp.MustCompile(`(?m)^Max open files +\d+ +(\d+)`) // the hard limit
)

// isListening reports whether HAProxy has a listener at an address. The listener of a removed route stays until the
// next reload.
func (p plane) isListening(ctx context.Context, address string) bool {
	answers, err := p.ask(ctx, "show stat "+layout.Listener(address)+" 1 -1")
	if err != nil {
		return false
	}
	fronts, err := socket.Servers(answers[0])
	return err == nil && slices.ContainsFunc(fronts, func(s socket.Server) bool { return s.Status == "OPEN" })
}

// findOccupied finds new listeners whose addresses are not free, before a reload would fail because of them.
func (p plane) findOccupied(ctx context.Context, before, after layout.State) map[layout.Subject]error {
	known := make(map[string]bool)
	for _, r := range before.Routes {
		known[r.Spec.Listen] = true
	}
	for _, r := range before.Gone { // the listener may still be there
		known[r.Spec.Listen] = true
	}
	for id, r := range after.Routes { // HAProxy itself has the port, and opens the new listener beside the old one
		if old := before.Routes[id]; old != nil && isWiderOrNarrower(old.Spec.Listen, r.Spec.Listen) {
			known[r.Spec.Listen] = true
		}
	}
	found := make(map[layout.Subject]error)
	for _, r := range after.Routes {
		if address := r.Spec.Listen; !known[address] {
			known[address] = true
			if err := p.checkFree(ctx, address); err != nil {
				found[layout.Subject{Listener: address}] = err
			}
		}
	}
	return found
}

// isWiderOrNarrower reports whether two addresses have the same port, and one of them is for all interfaces.
func isWiderOrNarrower(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a) // both were validated
	hostB, portB, _ := net.SplitHostPort(b)
	isWildcard := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return portA == portB && (isWildcard(hostA) || isWildcard(hostB))
}

func (p plane) checkFree(ctx context.Context, address string) error {
	ln, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	switch {
	case err == nil:
		_ = ln.Close() // it was only opened for this test
	case errors.Is(err, syscall.EADDRINUSE) && !p.isListening(ctx, address):
		return sdk.Unavailable(0,
			"HAProxy cannot listen at %s: the address is in use by another program, or by another part of its configuration",
			address)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return sdk.Unavailable(0, "HAProxy cannot listen at %s: this machine does not have the address", address)
	}
	return nil
}

// reloadTimeout is how long a reload may take: large configurations with many certificates need seconds.
const reloadTimeout = 60 * time.Second

// reload makes HAProxy load the files, and returns when a new worker with the marker serves, and the old workers route
// no new requests.
func (d *Driver) reload(ctx context.Context, t *target, marker string) (plane, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, reloadTimeout,
		sdk.Unavailable(time.Second, "HAProxy has not reloaded its configuration within %s", reloadTimeout))
	defer cancel()
	before, err := t.master().Processes(ctx)
	if err != nil {
		return plane{}, unavailable(err)
	}
	if err := verifyConfig(ctx, before.Master); err != nil {
		return plane{}, err
	}
	d.recordCounts(ctx, t)
	if err := t.requestReload(ctx); err != nil {
		return plane{}, err
	}
	p, err := t.awaitReload(ctx, before, marker)
	if err != nil {
		return p, cause(ctx, unavailable(err))
	}
	d.logger.Info("HAProxy was reloaded", "worker", p.pid, "shape", marker)
	if err := t.awaitStopping(ctx, before); err != nil {
		return p, cause(ctx, err)
	}
	d.recordCounts(ctx, t)
	return p, nil
}

func (t *target) requestReload(ctx context.Context) error {
	if len(t.ReloadCommand) > 0 {
		out, err := exec.CommandContext(ctx, t.ReloadCommand[0], t.ReloadCommand[1:]...).CombinedOutput()
		if err != nil {
			return sdk.Unavailable(time.Second, "the reload command %q: %w: %s",
				strings.Join(t.ReloadCommand, " "), err, lastLines(string(out)))
		}
		return nil
	}
	said, err := t.master().Reload(ctx)
	if strings.HasPrefix(said, "Success=0") {
		return sdk.Unavailable(time.Second, "HAProxy's reload failed, and it keeps its previous configuration: %w",
			&rejectionError{text: lastLines(said), unclear: true})
	}
	// The master executes its program again, and may close the connection before it answers.
	if err != nil && errors.Is(err, socket.ErrAbsent) {
		return unavailable(err)
	}
	return nil
}

// awaitReload waits for a new worker.
func (t *target) awaitReload(ctx context.Context, before socket.Processes, marker string) (plane, error) {
	known := func(w socket.Worker) bool {
		return slices.ContainsFunc(before.Workers, func(b socket.Worker) bool { return b.PID == w.PID })
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		now, err := t.master().Processes(ctx) // fails while the master replaces itself
		if err == nil {
			if w, ok := now.Current(); ok && !known(w) {
				p := t.planeOf(w)
				this, err := p.hasShape(ctx, marker)
				switch {
				case err == nil && this:
					return p, nil
				case err == nil:
					return p, t.explainNotLoaded(p.hasAnyShape(ctx))
				}
			} else if hasFailed(before, now) {
				return plane{}, sdk.Unavailable(time.Second, "HAProxy's reload failed, and it keeps its previous configuration: %w",
					&rejectionError{text: "its log says why", unclear: true})
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return plane{}, ctx.Err()
		}
	}
}

// hasFailed reports whether a reload has ended without a new worker. A master that does not count failures answers only
// after its attempt.
func hasFailed(before, now socket.Processes) bool {
	return now.Failed > before.Failed || now.Failed < 0 && now.Reloads > before.Reloads
}

// explainNotLoaded is the error when HAProxy does not read the target's directory. other: it has loaded a configuration
// of another driver or target.
func (t *target) explainNotLoaded(other bool) error {
	hint := ""
	if other {
		hint = "; what it has loaded is from another directory, or from another driver that writes to the same one"
	}
	return sdk.Unavailable(time.Second,
		"HAProxy does not load %s: give it a last -f %s (with Debian's service, add that to EXTRAOPTS in "+
			"/etc/default/haproxy) and restart it once%s",
		t.settings.Directory, t.settings.Directory, hint)
}

// awaitStopping waits until the previous workers are stopping: from then on they pass new requests on to the current
// worker.
func (t *target) awaitStopping(ctx context.Context, before socket.Processes) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for _, w := range before.Workers {
		for {
			answers, err := t.master().Ask(ctx, w.PID, "show info", "show sess 0x1")
			if err != nil && ctx.Err() == nil || err == nil && strings.Contains(answers[0], "\nStopping: 1\n") {
				break // it has ended, or is stopping
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

func lastLines(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-6):], " | ")
}
