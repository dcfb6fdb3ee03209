package sbom

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/scan"
)

const (
	// rest is the minimum time between two checks of the state.
	rest = time.Second
	// every is the interval of checks without a change.
	every = time.Minute
	// firstRetry and lastRetry limit the pause after a failure. It grows fourfold each time.
	firstRetry = 2 * time.Minute
	lastRetry  = 24 * time.Hour
	// longest is the timeout for one artifact, including its fetch.
	longest = time.Hour
	// maxFailure is the maximum length of a stored failure message, in bytes.
	maxFailure = 500
)

// Artifacts provides the artifacts of this node's drivers.
type Artifacts interface {
	// Content writes the content of an artifact.
	Content(ctx context.Context, driver string, artifact core.Artifact, w io.Writer) error
	// AttachedSBOMs returns the SBOMs that are attached to an artifact at its source.
	AttachedSBOMs(ctx context.Context, driver string, artifact core.Artifact) ([]sdk.Evidence, error)
	Documents
}

// Documents are files that nodes share, identified by their digest.
type Documents interface {
	AddDocument(ctx context.Context, content io.Reader) (digest core.Digest, size int64, err error)
	OpenDocument(ctx context.Context, digest core.Digest) (*os.File, error)
}

// Config configures a Maker.
type Config struct {
	Node      string
	State     *state.State
	Artifacts Artifacts
	Scanner   *scanner.Scanner
	Scratch   string // directory for unpacked artifacts
	Now       func() time.Time
	Logger    hclog.Logger
}

// Maker creates the SBOMs that are assigned to this node.
type Maker struct {
	Config
	log hclog.Logger
}

// NewMaker returns a Maker. Call its Run once.
func NewMaker(config Config) *Maker {
	return &Maker{Config: config, log: config.Logger.Named("bills")}
}

// Run creates one SBOM after the other until ctx ends, and returns its error.
func (m *Maker) Run(ctx context.Context) error { return m.State.RunUnfrozen(ctx, m.run) }

func (m *Maker) run(ctx context.Context, view func() *state.View) error {
	watch := m.State.Watch(wantedKinds...)
	defer watch.Stop()
	again := retry.Backoff{First: rest, Most: every}
	for {
		watch.Take()
		due, wait := m.next(view())
		if len(due) > 0 {
			if err := m.makeSome(ctx, due); err != nil && ctx.Err() == nil {
				m.log.Warn("a bill of materials cannot be stored, retrying", "error", err)
				wait = again.Next()
			} else {
				again.Reset()
				wait = rest
			}
			if err := retry.Pause(ctx, wait); err != nil {
				return err
			}
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-watch.Changed():
		}
		timer.Stop()
		if err := retry.Pause(ctx, rest); err != nil {
			return err
		}
	}
}

// next returns the artifacts whose SBOM is due, by id.
func (m *Maker) next(view *state.View) (due []*wanted, wait time.Duration) {
	now := m.Now()
	if !state.HasLevel(view, core.LevelApplications) {
		return nil, every
	}
	wait = every
	for _, w := range openOf(view, m.Node) {
		is, at := w.isDue(view, m.Node, now)
		if is {
			due = append(due, w)
		}
		if !is && !at.IsZero() {
			wait = min(wait, at.Sub(now))
		}
	}
	slices.SortFunc(due, func(a, b *wanted) int { return strings.Compare(a.id(), b.id()) })
	return due, max(wait, rest)
}

// makeSome creates SBOMs until the list may be outdated. Without a scanner that is many, so the state is not searched
// again for each.
func (m *Maker) makeSome(ctx context.Context, due []*wanted) error {
	began := time.Now()
	for _, w := range due {
		if err := m.make(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.artifact.Source, err)
		}
		if time.Since(began) > rest {
			break
		}
	}
	return nil
}

// make creates an SBOM and stores it, or the reason why there is none.
func (m *Maker) make(ctx context.Context, w *wanted) error {
	began := m.Now()
	limited, cancel := context.WithTimeoutCause(ctx, longest, core.Errorf(core.CodeTimeout, "it took over %s", longest))
	defer cancel()
	sbom, err := m.read(limited, w)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return m.store(ctx, w.driver, w.artifact, sbom, err, m.Now().Sub(began))
}

// store writes an SBOM, or the reason why there is none.
func (m *Maker) store(
	ctx context.Context, driver string, artifact core.Artifact, sbom core.Bill, err error, took time.Duration,
) error {
	meta := core.VerbSBOMMake.By("agent:"+m.Node, "")
	if err != nil {
		meta = meta.WithVerb(core.VerbSBOMFail)
		m.log.Warn("the content of an artifact is not known", "driver", driver, "artifact", artifact.Source, "error", err)
	} else {
		m.log.Info("made a bill of materials", "driver", driver, "artifact", artifact.Source, "packages", sbom.Packages,
			"took", took.Round(time.Millisecond))
	}
	id := core.BillID(driver, artifact.Digest)
	_, updateErr := m.State.Update(ctx, meta, func(tx *state.Tx) error {
		before, _ := state.SBOMs.Get(tx, id)
		if isFinal(tx, &before) {
			return nil // another node has written it
		}
		now := sbom
		if err != nil {
			now = failed(&before, err, m.Now())
		}
		now.Format, now.Driver, now.Digest, now.Source, now.Node = core.Format, driver, artifact.Digest,
			artifact.Source, m.Node
		if lacksRecipeGap(tx, &now) {
			now.Complete, now.Unread = false, support.RecipeGap
		}
		if err == nil && now.IsOutdated() { // this node's scanner is still the old one
			now.Failures = before.Failures + 1
			now.Again = m.Now().Add(retry.Delay(firstRetry, lastRetry, now.Failures)).UTC().Round(0)
		}
		now.Made = m.Now().UTC().Round(0)
		state.SBOMs.Put(tx, id, now)
		return nil
	})
	return updateErr
}

// failed returns an SBOM with the reason of a failure. Without a scanner it waits until one is installed; all other
// failures are retried.
func failed(before *core.Bill, err error, now time.Time) core.Bill {
	text := err.Error()
	if len(text) > maxFailure {
		text = strings.ToValidUTF8(text[:maxFailure], "") + "…"
	}
	sbom := core.Bill{Format: core.Format, Failures: before.Failures}
	if before.IsOutdated() {
		sbom = *before // its packages are still compared with new advisories
	}
	sbom.Failure, sbom.Again = text, time.Time{}

	if errors.Is(err, scanner.ErrMissing) {
		return sbom
	}
	pause := retry.Delay(firstRetry, lastRetry, 2*before.Failures+1) // it doubles twice with each failure
	if core.CodeOf(err) == core.CodeUnsupported {
		pause = 7 * lastRetry // only another version of the driver can help
	}
	sbom.Failures++
	sbom.Again = now.Add(pause).UTC().Round(0)
	return sbom
}

// read returns the content of an artifact: from an SBOM that is attached to it, or from a scan.
func (m *Maker) read(ctx context.Context, w *wanted) (core.Bill, error) {
	if !m.Scanner.Installed() {
		return core.Bill{}, core.Errorf(core.CodeUnsupported, "%w on node %s", scanner.ErrMissing, m.Node)
	}
	if err := os.MkdirAll(m.Scratch, 0o700); err != nil {
		return core.Bill{}, err
	}
	dir, err := os.MkdirTemp(m.Scratch, "artifact-")
	if err != nil {
		return core.Bill{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the next start of the daemon deletes what remains
	ctx, done := scanner.WithRoom(ctx, dir)
	defer done()

	attached, err := m.Artifacts.AttachedSBOMs(ctx, w.driver, w.artifact)
	if err != nil {
		m.log.Debug("whether a bill is attached to an artifact is not known", "artifact", w.artifact.Source, "error", err)
	}
	for i := range attached {
		path := filepath.Join(dir, "bill.json")
		if err := os.WriteFile(path, attached[i].Data, 0o600); err != nil {
			return core.Bill{}, err
		}
		if sbom, err := Convert(ctx, m.Scanner, m.Artifacts, scan.KindBill, path); err == nil && sbom.Packages > 0 {
			sbom.Origin = core.BillAttached
			return sbom, nil
		}
	}
	path := filepath.Join(dir, "artifact")
	if err := m.fetch(ctx, w, path); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return core.Bill{}, cause
		}
		return core.Bill{}, err
	}
	kind, path, err := recognise(path, w.artifact.Source)
	if err != nil {
		return core.Bill{}, err
	}
	sbom, err := Convert(ctx, m.Scanner, m.Artifacts, kind, path)
	sbom.Origin = core.BillScanned
	return sbom, err
}

func (m *Maker) fetch(ctx context.Context, w *wanted, path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(m.Artifacts.Content(ctx, w.driver, w.artifact, file), file.Close())
}
