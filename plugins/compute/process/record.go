package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/collector"
	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// recordFormat is the format number of instance records, and layoutFormat that of the state directory.
const (
	recordFormat = 1
	layoutFormat = 1
)

// record is the complete definition of an instance. It does not change after the first start.
type record struct {
	Format         int            `json:"format"`
	ID             string         `json:"id"`
	Cluster        string         `json:"cluster"`
	Generation     uint64         `json:"generation"`
	Service        string         `json:"service"`
	Revision       int            `json:"revision"`
	RevisionDigest string         `json:"revision_digest"`
	Created        time.Time      `json:"created"`
	Address        string         `json:"address"`
	Ports          map[string]int `json:"ports,omitempty"`
	Resources      sdk.Resources  `json:"resources"`
	Grace          time.Duration  `json:"grace"`
	StopSignal     int            `json:"stop_signal"`
	LogBytes       int64          `json:"log_bytes"`
	OwnUser        bool           `json:"own_user,omitempty"` // only this instance has the plan's user
	// Direct has the addresses of the direct ports, by name.
	Direct map[string]string `json:"direct,omitempty"`
	// Digests to detect drift.
	Digest  string         `json:"digest,omitempty"` // of the artifact
	Tree    string         `json:"tree,omitempty"`   // name of its tree in the store
	TreeSum string         `json:"tree_sum,omitempty"`
	Mounts  []mountRecord  `json:"mounts,omitempty"`
	Program *programRecord `json:"program,omitempty"`
	Limits  string         `json:"limits,omitempty"` // as read from the kernel
	Plan    launch.Plan    `json:"plan"`
	// Found is true if the record was recreated from the running process, because the first one was lost.
	Found bool `json:"found,omitempty"`
}

// mountRecord describes a mounted file.
type mountRecord struct {
	Path string `json:"path"` // relative to the instance's directory
	Mode uint32 `json:"mode"`
	Sum  string `json:"sum"`
}

// programRecord is a program that is not part of the artifact.
type programRecord struct {
	Path string `json:"path"`
	Sum  string `json:"sum"`
}

// exitRecord says how an instance has ended.
type exitRecord struct {
	Code    int       `json:"code"`
	Signal  string    `json:"signal,omitempty"`
	OOM     bool      `json:"oom,omitempty"`
	Message string    `json:"message"`
	At      time.Time `json:"at"`

	Interrupted bool `json:"-"`
}

const exitFile = collector.ExitFile

func readRecord(dir string) (record, error) {
	path := filepath.Join(dir, launch.PlanFile)
	var r record
	if err := durable.ReadJSON(path, &r); err != nil {
		return record{}, err
	}
	if r.Format != recordFormat {
		return record{}, fmt.Errorf(
			"%s has format %d, but this driver supports %d: use the driver version that wrote it, or a newer one",
			path, r.Format, recordFormat)
	}
	if r.ID != filepath.Base(dir) {
		return record{}, fmt.Errorf("%s is the record of another instance, %q", path, r.ID)
	}
	return r, nil
}

// readExit returns how the instance has ended, or nil if that is unknown.
func readExit(dir string) (*sdk.Exit, error) {
	var e exitRecord
	err := durable.ReadJSON(filepath.Join(dir, exitFile), &e)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	exit := sdk.Exit(e)
	return &exit, nil
}

func writeExit(dir string, exit sdk.Exit) error {
	return durable.WriteJSON(filepath.Join(dir, exitFile), exitRecord(exit))
}

// pruneDestroyed removes the expired records of destroyed ids, but keeps those of instances that still exist because
// their Destroy has not succeeded.
func (t *target) pruneDestroyed() error {
	for _, i := range t.all() {
		if !statedir.IsDestroyed(t.dir, i.rec.ID) {
			continue
		}
		if err := statedir.MarkDestroyed(t.dir, i.rec.ID); err != nil {
			return err
		}
	}
	return statedir.PruneDestroyed(t.dir)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
