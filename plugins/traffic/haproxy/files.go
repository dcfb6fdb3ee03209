package haproxy

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// known caches the content of the files and of HAProxy's map, so that a change need not read them again. It is dropped
// after a failure, after a change by another process, and in each converge. Access needs the lock.
type known struct {
	reads int                 // see store.reads
	files map[string][]string // the content of the generated files, by name
	// The worker that has these routes in its map; 0: unknown.
	worker int
	routes map[string]*layout.Route
}

func (t *target) forgetKnown() { t.known.files, t.known.worker = nil, 0 }

// writeFiles writes both generated files for a state. HAProxy reads them when it starts.
func (t *target) writeFiles(state layout.State) error {
	if err := t.writeIfChanged(layout.MapFile, state.MapText()); err != nil {
		return err
	}
	return t.writeConfig(t.renderer.Render(state))
}

func (t *target) writeConfig(r layout.Rendering) error {
	for name, list := range r.Lists {
		if err := t.writeIfChanged(name, []string{list}); err != nil {
			return err
		}
	}
	return t.writeIfChanged(layout.ConfigFile, r.Text)
}

// removeOtherLists removes the lists of certificates and the data files that the configuration on disk does not name.
func (t *target) removeOtherLists(r layout.Rendering) error {
	isUsed := func(name string) bool { return r.Lists[name] != "" }
	return errors.Join(t.removeUnused(layout.ListFiles, isUsed), t.removeUnused(layout.DataFiles, isUsed))
}

// removeUnused removes the generated files that match a pattern, except the used ones.
func (t *target) removeUnused(pattern string, isUsed func(name string) bool) error {
	have, err := filepath.Glob(filepath.Join(t.settings.Directory, pattern))
	for _, path := range have {
		name := filepath.Base(path)
		if !isUsed(name) {
			delete(t.known.files, name)
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// writeIfChanged replaces a generated file if its content differs. The files contain no secrets.
func (t *target) writeIfChanged(name string, text []string) error {
	was, written := t.known.files[name]
	if written && slices.Equal(was, text) {
		return nil
	}
	delete(t.known.files, name)
	content := []byte(strings.Join(text, ""))
	if written || !t.hasFile(name, content) {
		if err := t.replaceFile(name, content); err != nil {
			return err
		}
	}
	if t.known.files == nil {
		t.known.files = make(map[string][]string)
	}
	t.known.files[name] = text
	return nil
}

func (t *target) hasFile(name string, content []byte) bool {
	have, err := os.ReadFile(filepath.Join(t.settings.Directory, name))
	return err == nil && bytes.Equal(have, content)
}

func (t *target) replaceFile(name string, content []byte) error {
	err := durable.WriteFile(filepath.Join(t.settings.Directory, name), content, 0o644)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(t.settings.Directory, 0o755); err != nil {
			return sdk.Unavailable(time.Second, "the directory for HAProxy's generated configuration cannot be made: %w", err)
		}
		err = durable.WriteFile(filepath.Join(t.settings.Directory, name), content, 0o644)
	}
	if err != nil {
		return sdk.Unavailable(time.Second, "HAProxy's generated configuration cannot be written: %w", err)
	}
	return nil
}

func (t *target) mapFile() string { return filepath.Join(t.settings.Directory, layout.MapFile) }
