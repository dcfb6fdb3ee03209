// Package nodesettings has what the daemon and the client share about the settings of a node: their values without
// credentials, and these files in the data directory:
//
//	settings/drivers/SHA256/BINARY  the drivers that a configuration can pin
//	settings/kept.json              the last configurations with which the node has started
//	settings/author.json            who has made the configuration of the next start
//	settings/journal.json           the changes that are not in the log yet: core/node/settings
//	settings/restart                asks the daemon to start again
//
// No operation of the API writes them, because a driver or a setting can give root.
package nodesettings

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	keptFile    = "kept.json"
	authorFile  = "author.json"
	restartFile = "restart"

	mostKept = 5
)

// Dir is the directory of a node's settings.
type Dir string

// In returns the Dir of a data directory.
func In(dataDir string) Dir { return Dir(filepath.Join(dataDir, "settings")) }

func (d Dir) file(name string) string { return filepath.Join(string(d), name) }

// Read decodes a file. A missing one leaves the value as it is.
func (d Dir) Read(name string, value any) error {
	return ignoreMissing(durable.ReadJSON(d.file(name), value))
}

// Write replaces a file, which only the user of the daemon can read.
func (d Dir) Write(name string, value any) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	if err := durable.WriteJSON(d.file(name), value); err != nil {
		return err
	}
	return d.giveToDaemon(d.file(name))
}

// giveToDaemon gives a file of root, and its directories, to the owner of the data directory.
func (d Dir) giveToDaemon(path string) error {
	dataDir := filepath.Dir(string(d))
	owner := durable.Owner(dataDir)
	if os.Geteuid() != 0 || owner <= 0 {
		return nil
	}

	root, err := os.OpenRoot(dataDir) // that user may have put links here
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()

	name, err := filepath.Rel(dataDir, path)
	for ; err == nil && name != "."; name = filepath.Dir(name) {
		err = ignoreMissing(root.Lchown(name, owner, -1))
	}
	return err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Kept is a configuration with which the node has started.
type Kept struct {
	Files map[string][]byte `json:"files"` // by their names without the directory
	Pins  []Pin             `json:"pins,omitempty"`
	Time  time.Time         `json:"time"`
}

// Content joins the files of a configuration, in the order of their names.
func Content(files map[string][]byte) (all []byte) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		all = append(all, files[name]...)
	}
	return all
}

// Kept returns the last configurations, beginning with that of the last start.
func (d Dir) Kept() (all []Kept, err error) {
	err = d.Read(keptFile, &all)
	return all, err
}

// Keep adds the configuration of a start. It deletes the oldest one, and the binaries that none of them pins.
func (d Dir) Keep(current Kept) error {
	all, err := d.Kept()
	if err != nil {
		return err
	}

	isCurrent := hasContent(Content(current.Files))
	if slices.IndexFunc(all, isCurrent) != 0 {
		all = append([]Kept{current}, slices.DeleteFunc(all, isCurrent)...)
		all = all[:min(len(all), mostKept)]
		if err := d.Write(keptFile, all); err != nil {
			return err
		}
	}
	return d.pruneBinaries(all, current.Time)
}

// Forget removes a configuration that has failed, so that no rollback chooses it.
func (d Dir) Forget(content []byte) error {
	all, err := d.Kept()
	if err != nil {
		return err
	}
	return d.Write(keptFile, slices.DeleteFunc(all, hasContent(content)))
}

func hasContent(content []byte) func(Kept) bool {
	return func(k Kept) bool { return bytes.Equal(Content(k.Files), content) }
}

// Author says who has made a configuration, and why.
type Author struct {
	User   string `json:"user"`
	Reason string `json:"reason"`
}

type announcement struct {
	Author
	Content []byte `json:"content"`
}

// Announce names the author for the next start. It counts only if that start has this very content.
func (d Dir) Announce(content []byte, user, reason string) error {
	return d.Write(authorFile, announcement{Author{user, reason}, content})
}

// TakeAuthor returns the announced author of a configuration; zero: unknown. It deletes the announcement, so that a
// later edit does not inherit it.
func (d Dir) TakeAuthor(content []byte) (Author, error) {
	var a announcement
	err := d.Read(authorFile, &a)
	if !bytes.Equal(a.Content, content) {
		a.Author = Author{}
	}
	return a.Author, errors.Join(err, ignoreMissing(os.Remove(d.file(authorFile))))
}

// RequestRestart asks the daemon to read its configuration and to start again. It needs no service manager.
func (d Dir) RequestRestart() error { return d.Write(restartFile, struct{}{}) }

// IsRestartRequested reports whether the daemon that got a request has not stopped yet.
func (d Dir) IsRestartRequested() bool {
	_, err := os.Lstat(d.file(restartFile))
	return err == nil
}

// ClearRestart deletes the request.
func (d Dir) ClearRestart() error { return ignoreMissing(os.Remove(d.file(restartFile))) }
