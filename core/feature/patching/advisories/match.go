package advisories

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/scan"
)

// maxAssessment is the maximum size of an assessment's vulnerabilities as JSON, in bytes, because objects in the store
// have a limit.
const maxAssessment = core.MaxValueBytes - 64<<10

// compare compares sets of advisories, given by their names and digests, with SBOMs. It calls found for each readable
// SBOM, and lost for each one whose document no node has. An error of either function ends it.
func (l *Library) compare(
	ctx context.Context, sources map[string]core.Digest, all []core.Bill, found func(*core.Bill, core.Assessment) error,
	lost func(*core.Bill) error,
) error {
	var folders []string
	names := slices.Sorted(maps.Keys(sources))
	for _, name := range names {
		folder, _, err := l.folder(ctx, sources[name])
		if core.IsNotFound(err) {
			source, _ := state.Advisories.Get(l.State.View(), name)
			if err = l.reload(ctx, &source); err == nil {
				return core.Errorf(core.CodeUnavailable, "the advisories %q were read again", name)
			}
		}
		if err != nil {
			return fmt.Errorf("advisories %q: %w", name, err)
		}
		folders = append(folders, folder)
	}
	for failures := 0; len(all) > 0; {
		c := &comparison{library: l, names: names, folders: folders, all: all, found: found, lost: lost}
		err := c.run(ctx)
		if err == nil {
			return nil
		}
		if c.err != nil {
			return c.err
		}
		if ctx.Err() != nil || c.next() == nil || failures == mostFailures {
			return err
		}
		if c.answered == 0 {
			// Find out whether the cause is the first SBOM, the advisories, or the scanner itself.
			if err := l.Scanner.Match(ctx, folders, func(func(scan.Subject) error) error { return nil },
				func(scanner.Findings) error { return nil }); err != nil {
				l.distrust(sources)
				return err
			}
		}
		// One faulty SBOM must not prevent the comparison of the others.
		failures++
		blamed := c.sent[c.answered]
		l.log.Warn("a bill cannot be compared with advisories", "artifact", all[blamed].Source, "error", err)
		if err := found(&all[blamed],
			core.Assessment{Unknown: []string{"it cannot be compared with advisories: " + err.Error()}}); err != nil {
			return err
		}
		all = all[blamed+1:]
	}
	return nil
}

// mostFailures is the maximum number of SBOMs that may crash the scanner in one comparison. More crashes have another
// cause.
const mostFailures = 20

// comparison is one run of the scanner.
type comparison struct {
	library  *Library
	names    []string // of the sets in folders
	folders  []string
	all      []core.Bill
	found    func(*core.Bill, core.Assessment) error
	lost     func(*core.Bill) error
	answered int
	err      error // not from the scanner

	mu   sync.Mutex
	sent []int // indexes of the SBOMs that were sent to the scanner, which answers in the same order
}

// next returns the SBOM of the next answer.
func (c *comparison) next() *core.Bill {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answered >= len(c.sent) {
		return nil
	}
	return &c.all[c.sent[c.answered]]
}

func (c *comparison) run(ctx context.Context) error {
	return c.library.Scanner.Match(ctx, c.folders, func(write func(scan.Subject) error) error {
		for i := range c.all {
			listed := &c.all[i]
			content, err := sbom.Content(ctx, c.library.Documents, listed)
			if c.library.isLost(listed, err) {
				if err := c.lost(listed); err != nil {
					return err
				}
				continue
			}
			if err != nil {
				return err
			}
			c.mu.Lock()
			c.sent = append(c.sent, i)
			c.mu.Unlock()
			if err := write(scan.Subject{ID: core.BillID(listed.Driver, listed.Digest), Content: content}); err != nil {
				return err
			}
		}
		return nil
	}, func(f scanner.Findings) error {
		listed := c.next()
		if listed == nil || f.ID != core.BillID(listed.Driver, listed.Digest) {
			c.err = core.Errorf(core.CodeInternal, "the scanner has answered for %q, which is not what comes next", f.ID)
			return c.err
		}
		c.answered++
		a := assessment(&f.Findings)
		a.Sources = c.nameSources(f.Sources)
		c.err = c.found(listed, a)
		return c.err
	})
}

// nameSources converts the positions of folders to the names of their sets. It returns nil until all members can store
// the names.
func (c *comparison) nameSources(positions map[string][]int) map[string][]string {
	if len(positions) == 0 || !state.HasLevel(c.library.State.View(), core.LevelOutcomes) {
		return nil
	}

	sources := map[string][]string{}
	for position, name := range c.names {
		for kind, used := range positions {
			if slices.Contains(used, position) {
				sources[kind] = append(sources[kind], name)
			}
		}
	}
	return sources
}

// isLost reports whether an SBOM must be created again: its document is damaged, or none of the reachable nodes has it,
// and the node that created it is gone.
func (l *Library) isLost(listed *core.Bill, err error) bool {
	switch core.CodeOf(err) {
	case core.CodeNotFound, core.CodeCorrupt:
		return true
	case core.CodeUnavailable:
		status, known := state.NodeStatuses.Get(l.State.View(), listed.Node)
		return known && status.State != core.NodeReady
	}
	return false
}

// assessment converts the result of the scanner, sorted and limited to the size of an object.
func assessment(f *scan.Findings) core.Assessment {
	a := core.Assessment{Unknown: f.Unknown}
	for i := range f.Vulnerabilities {
		a.Vulnerabilities = append(a.Vulnerabilities, vulnerability(&f.Vulnerabilities[i]))
	}
	slices.SortFunc(a.Vulnerabilities, order)
	a.Vulnerabilities = slices.CompactFunc(a.Vulnerabilities,
		func(a, b core.Vulnerability) bool { return order(a, b) == 0 })
	for i := range f.NotAffected {
		e := &f.NotAffected[i]
		a.NotAffected = append(a.NotAffected, core.Exclusion{
			Vulnerability: vulnerability(&e.Vulnerability), Justification: e.Justification, Statement: e.Statement, By: e.By,
		})
	}
	slices.SortFunc(a.NotAffected, func(a, b core.Exclusion) int { return order(a.Vulnerability, b.Vulnerability) })
	return shortened(a)
}

func vulnerability(v *scan.Vulnerability) core.Vulnerability {
	return core.Vulnerability{
		ID: v.ID, Aliases: v.Aliases, Package: v.Package, Version: v.Version, Type: v.Type, Fixed: v.Fixed,
		Severity: core.AdvisorySeverity(v.Severity), Exploited: v.Exploited, ExploitedDue: v.ExploitedDue,
	}
}

func order(a, b core.Vulnerability) int {
	return cmp.Or(
		cmp.Compare(a.Severity.Rank(), b.Severity.Rank()), strings.Compare(a.ID, b.ID), strings.Compare(a.Package, b.Package),
		strings.Compare(a.Version, b.Version), strings.Compare(a.Type, b.Type),
	)
}

// urgency orders the vulnerabilities that an assessment keeps: exploited, high and critical, those with a fix, the
// rest. The kernel of a machine has thousands without a fix, which must not hide those that an update removes.
func urgency(a, b core.Vulnerability) int {
	class := func(v *core.Vulnerability) int {
		switch {
		case v.Exploited:
			return 0
		case v.Severity.Rank() <= core.AdvisoryHigh.Rank():
			return 1
		case len(v.Fixed) > 0:
			return 2
		}
		return 3
	}
	return cmp.Or(cmp.Compare(class(&a), class(&b)), order(a, b))
}

// shortened removes the least urgent vulnerabilities if there are too many for an object, and records that.
func shortened(a core.Assessment) core.Assessment {
	size := 0
	for i := range a.NotAffected {
		size += sizeOf(a.NotAffected[i])
		if size > maxAssessment/2 {
			a.NotAffected = a.NotAffected[:i]
			break
		}
	}
	urgent := slices.SortedFunc(slices.Values(a.Vulnerabilities), urgency)
	for i := range urgent {
		size += sizeOf(urgent[i])
		if size > maxAssessment {
			worst := slices.MinFunc(urgent[i:], order).Severity
			a.Unknown = append(slices.Clone(a.Unknown),
				fmt.Sprintf("%d more vulnerabilities, none more severe than %s, are not listed", len(urgent)-i, worst))
			a.Vulnerabilities = slices.SortedFunc(slices.Values(urgent[:i]), order)
			break
		}
	}
	return a
}

// sinceSize is the additional size of a vulnerability when its times are known.
const sinceSize = 96

func sizeOf(v any) int {
	data, _ := json.Marshal(v) // cannot fail for types of core
	return len(data) + sinceSize
}
