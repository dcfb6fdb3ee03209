package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// recordFormat is the format number of instance records.
const recordFormat = 1

// The files of the state directory. See DESIGN.md.
const (
	instancesDir = "instances"
	imagesDir    = "images"
	holdsDir     = "holds"
	publishedDir = "published"
	pinsDir      = "pins"
	copiesDir    = "copies"
	recordFile   = "record.json"
	mountsDir    = "mounts"
)

// record has the data of an instance that the engine does not keep.
type record struct {
	Format    int               `json:"format"`
	ID        string            `json:"id"`
	Cluster   string            `json:"cluster"`
	Container string            `json:"container"`
	Addresses map[string]string `json:"addresses,omitempty"` // the engine does not have them after the container's end
	Mounts    []mountRecord     `json:"mounts,omitempty"`
	Made      *initialState     `json:"made,omitempty"` // nil in records of earlier versions, until the container is read
	// Entered is when a command was first run in the container with exec, or a file was copied into it.
	Entered time.Time `json:"entered,omitzero"`
	// Checks has the commandSum of each health command. These do not count for Entered.
	Checks []string `json:"checks,omitempty"`
}

// mountRecord describes a file that is mounted into an instance.
type mountRecord struct {
	Path string `json:"path"` // in the container
	Sum  string `json:"sum"`
	Size int64  `json:"size"`
	// name in the instance's directory mounts; empty if it was copied into the container
	File string `json:"file,omitempty"`
}

func (t *target) instanceDir(id string) string { return filepath.Join(t.dir, instancesDir, id) }

// readRecord returns fs.ErrNotExist if the instance has no record, or a damaged one.
func (t *target) readRecord(id string) (record, error) {
	if !statedir.IsID(id) {
		return record{}, fs.ErrNotExist
	}
	path := filepath.Join(t.instanceDir(id), recordFile)
	var r record
	err := durable.ReadJSON(path, &r)
	if errors.As(err, new(*json.SyntaxError)) {
		// The labels of the container identify the instance, too. The next write replaces the file.
		return record{}, fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	}
	if err != nil {
		return record{}, err
	}
	if r.Format != recordFormat {
		return record{}, fmt.Errorf(
			"%s has format %d, but this driver supports %d: use the driver version that wrote it, or a newer one",
			path, r.Format, recordFormat)
	}
	return r, nil
}

func (t *target) writeRecord(r record) error {
	r.Format = recordFormat
	dir := t.instanceDir(r.ID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, recordFile), r)
}

// changeRecord changes the record of an instance, if it has one.
func (t *target) changeRecord(id string, change func(*record)) error {
	t.records.Lock()
	defer t.records.Unlock()
	r, err := t.readRecord(id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	change(&r)
	return t.writeRecord(r)
}

// removeFiles removes the files of an instance.
func (t *target) removeFiles(id string) error {
	t.records.Lock()
	defer t.records.Unlock()
	if t.secrets != nil {
		if err := t.secrets.Remove(id); err != nil {
			return err
		}
	}
	return durable.RemoveTree(t.instanceDir(id))
}
