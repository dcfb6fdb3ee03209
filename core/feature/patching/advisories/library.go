// Package advisories manages advisories about vulnerable software, and compares them with SBOMs. Operators
// import named sets of advisories, from files or from URLs that are read regularly. Only URLs need a network.
package advisories

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/scan"
)

// shortestInterval is the minimum interval for reading a URL.
const shortestInterval = 10 * time.Minute

// Config configures a Library.
type Config struct {
	State     *state.State
	Documents sbom.Documents
	Scanner   *scanner.Scanner
	Dir       string // for the scanner's databases; they can be created again
	Now       func() time.Time
	Logger    hclog.Logger
}

// Library manages the advisories of a cluster on the leader.
type Library struct {
	Config
	client  *http.Client
	log     hclog.Logger
	reading keyed.Mutex // by digest
}

// New returns a Library.
func New(config Config) *Library {
	return &Library{Config: config, client: newClient(), log: config.Logger.Named("advisories")}
}

// Import imports a document or the content of a URL. Its advisories replace the set with the same name. After
// an error, nothing has changed.
func (l *Library) Import(ctx context.Context, meta core.Meta, want core.AdvisorySource) (core.AdvisorySource, error) {
	if err := check(&want); err != nil {
		return want, err
	}
	if err := state.CheckLevel(l.State.View(), "a set of advisories", core.LevelApplications); err != nil {
		return want, err
	}
	want = core.AdvisorySource{
		Format: core.Format, Name: want.Name, Location: want.Location, Interval: want.Interval, Digest: want.Digest,
		By: meta.Principal,
	}
	if want.Location != "" {
		got, err := l.download(ctx, want.Location, "")
		if err != nil {
			return want, err
		}
		want.Digest, want.Size, want.Validator, want.Checked = got.digest, got.size, got.validator, l.now()
	}
	if err := l.describe(ctx, &want); err != nil {
		return want, err
	}
	_, err := l.State.Update(ctx, meta, func(tx *state.Tx) error {
		state.Advisories.Put(tx, want.Name, want)
		return nil
	})
	return want, err
}

func check(want *core.AdvisorySource) error {
	if err := core.CheckName("set of advisories", want.Name); err != nil {
		return err
	}
	switch {
	case want.Location == "" && want.Digest == "":
		return core.Errorf(core.CodeInvalid, "advisories %q: neither a file nor a URL is given", want.Name)
	case want.Location != "" && want.Digest != "":
		return core.Errorf(core.CodeInvalid, "advisories %q: a file and a URL are given", want.Name)
	case want.Location == "" && want.Interval != 0:
		return core.Errorf(core.CodeInvalid, "advisories %q: only a URL can be read again", want.Name).
			WithHint("import the file again whenever it has changed; it replaces the set with the same name")
	case want.Interval != 0 && want.Interval.Std() < shortestInterval:
		return core.Errorf(core.CodeInvalid, "advisories %q: every %s is too often, at least %s is needed",
			want.Name, want.Interval, shortestInterval)
	case want.Location != "":
		return checkLocation(want.Location)
	}
	return nil
}

// describe adds the scanner's description of a set.
func (l *Library) describe(ctx context.Context, source *core.AdvisorySource) error {
	_, told, err := l.folder(ctx, source.Digest)
	if err != nil {
		return err
	}
	if source.Size == 0 {
		file, err := l.Documents.OpenDocument(ctx, source.Digest)
		if err != nil {
			return err
		}
		info, err := file.Stat()
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
		source.Size = info.Size()
	}
	source.Contains, source.Records, source.Unreadable, source.Built, source.Imported = told.Format, told.Records,
		told.Unreadable, told.Built.UTC(), l.now()
	if told.Unreadable > 0 {
		l.log.Warn("some advisories cannot be read: what they are about counts as unknown", "name", source.Name,
			"unreadable", told.Unreadable, "for_example", strings.Join(told.Examples, "; "))
	}
	return nil
}

func (l *Library) now() time.Time { return l.Now().UTC().Round(0) }

// Remove removes a set.
func (l *Library) Remove(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return l.State.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.Advisories.Find(tx, name); err != nil {
			return err
		}
		state.Advisories.Delete(tx, name)
		return nil
	})
}

// read is stored with each folder.
type read struct {
	Build string          `json:"build"` // build of the scanner, because another build may create other folders
	Told  scan.Advisories `json:"told"`
}

// folder returns the scanner's database for a document. It is created if necessary.
func (l *Library) folder(ctx context.Context, digest core.Digest) (string, scan.Advisories, error) {
	name := strings.TrimPrefix(string(digest), "sha256:")
	dir, note := filepath.Join(l.Dir, name), filepath.Join(l.Dir, name+".json")
	unlock, err := l.reading.Lock(ctx, name)
	if err != nil {
		return "", scan.Advisories{}, err
	}
	defer unlock()
	var before read
	if err := durable.ReadJSON(note, &before); err == nil && before.Build == l.Scanner.Build() {
		return dir, before.Told, nil
	}
	file, err := l.Documents.OpenDocument(ctx, digest)
	if err != nil {
		return "", scan.Advisories{}, err
	}
	defer func() { _ = file.Close() }() // only read
	if err := errors.Join(os.MkdirAll(l.Dir, 0o700), os.RemoveAll(note), os.RemoveAll(dir)); err != nil {
		return "", scan.Advisories{}, err
	}
	now := read{Build: l.Scanner.Build()}
	now.Told, err = l.Scanner.Advisories(ctx, file.Name(), dir)
	if err != nil {
		return "", scan.Advisories{}, errors.Join(err, os.RemoveAll(dir))
	}
	return dir, now.Told, durable.WriteJSON(note, now)
}

// distrust deletes databases that the scanner cannot read, for example after a disk error, so that they are created
// again. New ones stay, because otherwise they would be created again and again.
func (l *Library) distrust(sources map[string]core.Digest) {
	for _, digest := range sources {
		note := filepath.Join(l.Dir, strings.TrimPrefix(string(digest), "sha256:")+".json")
		if info, err := os.Stat(note); err == nil && l.Now().Sub(info.ModTime()) > time.Hour {
			_ = os.Remove(note) // otherwise the next comparison fails in the same way
		}
	}
}

// tidy deletes the databases of removed sets.
func (l *Library) tidy() {
	needed := map[string]bool{}
	for _, source := range state.Advisories.All(l.State.View()) {
		needed[strings.TrimPrefix(string(source.Digest), "sha256:")] = true
	}
	entries, err := os.ReadDir(l.Dir)
	if err != nil {
		return // none has been created yet
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if needed[strings.TrimSuffix(entry.Name(), ".json")] || err == nil && l.Now().Sub(info.ModTime()) < time.Hour {
			continue // a new one may belong to a running import
		}
		if err := os.RemoveAll(filepath.Join(l.Dir, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.log.Warn("old advisories cannot be removed", "error", err)
		}
	}
}

// refresh reads the URL of a set again, and reports whether the set has changed.
func (l *Library) refresh(ctx context.Context, name string) (bool, error) {
	source, err := state.Advisories.Find(l.State.View(), name)
	if err != nil {
		return false, err
	}
	got, err := l.download(ctx, source.Location, source.Validator)
	next := source
	if err == nil {
		next.Failure, next.Checked = "", l.now()
		next.Validator = cmp.Or(got.validator, source.Validator)
		if got.digest != "" && got.digest != source.Digest {
			next.Digest, next.Size = got.digest, got.size
			err = l.describe(ctx, &next)
		}
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	meta := core.VerbAdvisoriesRefresh.By(loop.Principal, "")
	if err != nil {
		next = source
		next.Failure = err.Error()
		meta = core.VerbAdvisoriesFail.By(loop.Principal, next.Failure)
	}
	_, updateErr := l.State.Update(ctx, meta, func(tx *state.Tx) error {
		now, there := state.Advisories.Get(tx, name)
		if !there || now.Location != source.Location || now.Digest != source.Digest ||
			err != nil && cause.IsSame(now.Failure, next.Failure) {
			return nil // it was imported again or removed, or the failure is the same
		}
		state.Advisories.Put(tx, name, next)
		return nil
	})
	return next.Digest != source.Digest, errors.Join(err, updateErr)
}

// reload downloads a document that no node has any more. A set without a URL must be imported again by its owner.
func (l *Library) reload(ctx context.Context, source *core.AdvisorySource) error {
	lost := core.Errorf(core.CodeNotFound, "the file of the advisories %q is on no node: import it again", source.Name)
	if source.Location == "" {
		return lost
	}
	got, err := l.download(ctx, source.Location, "")
	if err != nil {
		return fmt.Errorf("%w; its URL cannot be read: %w", lost, err)
	}
	next := *source
	next.Digest, next.Size, next.Validator, next.Checked = got.digest, got.size, got.validator, l.now()
	if err := l.describe(ctx, &next); err != nil {
		return err
	}
	_, err = l.State.Update(ctx, core.VerbAdvisoriesRefresh.By(loop.Principal, "no node had its file"),
		func(tx *state.Tx) error {
			if now, there := state.Advisories.Get(tx, source.Name); there && now.Digest == source.Digest {
				state.Advisories.Put(tx, source.Name, next)
			}
			return nil
		})
	return err
}
