package driverhost

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// Drivers returns the descriptions of the node's drivers, sorted by kind and name. For drivers with a target, it is the
// description of the current process, so that the schemas match it after an upgrade, and a new binary that is not
// accepted has no effect. For others, it is the result of the last Discover.
func (h *Host) Drivers() []core.Driver {
	type key struct {
		kind core.DriverKind
		name string
	}
	h.mu.Lock()
	found, targets := slices.Clone(h.drivers), h.sorted()
	h.mu.Unlock()
	drivers, newest := map[key]core.Driver{}, map[key]time.Time{}
	for _, d := range found {
		drivers[key{d.Kind, d.Name}] = d
	}
	for _, t := range targets {
		k := key{t.key.kind, t.key.driver}
		// The targets of a driver are upgraded one after the other, so the newest process counts.
		if d, up := t.described(); up.After(newest[k]) {
			drivers[k], newest[k] = d, up
		}
	}
	all := make([]core.Driver, 0, len(drivers))
	for _, d := range drivers {
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b core.Driver) int {
		return cmp.Or(strings.Compare(string(a.Kind), string(b.Kind)), strings.Compare(a.Name, b.Name))
	})
	return all
}

// Discovered returns the result of the last Discover.
func (h *Host) Discovered() []core.Driver {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.drivers)
}

// Program returns a path with the binary of one of Drivers, also if its file was replaced while it runs.
func (h *Host) Program(d core.Driver) string {
	digest := core.Digest("sha256:" + d.SHA256)
	if img, err := h.images.read(d.Path); err == nil && img.digest == digest {
		return d.Path
	}

	h.mu.Lock()
	targets := h.sorted()
	h.mu.Unlock()
	for _, t := range targets {
		t.mu.Lock()
		s := t.current
		t.mu.Unlock()
		if s != nil && s.digest == digest {
			return fmt.Sprintf("/proc/%d/exe", s.proc.State().PID)
		}
	}
	return d.Path
}

// described returns the description of the last process that was available to callers, and since when; zero: there was
// none.
func (t *target) described() (d core.Driver, up time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.driver, t.driverUp
}

// identified adds the origin to a description.
func (h *Host) identified(d core.Driver, path string, digest core.Digest) core.Driver {
	d.Node, d.Path, d.SHA256 = h.cfg.Node, path, strings.TrimPrefix(string(digest), "sha256:")
	return d
}

// sentence returns an error with its hint, for the log and the health of a target.
func sentence(err error) string {
	if e, ok := core.AsError(err); ok && e.Hint != "" {
		return err.Error() + " (" + e.Hint + ")"
	}
	return err.Error()
}
