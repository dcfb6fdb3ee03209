package terraform

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// record is what an instance was created from. It never changes.
type record struct {
	Spec        sdk.InstanceSpec `json:"spec"`
	Ports       map[string]int   `json:"ports,omitempty"`
	Fingerprint string           `json:"fingerprint"`
	Created     time.Time        `json:"created"`
}

// instance is an application of a module.
type instance struct {
	dir    string
	record record

	mu      sync.Mutex
	run     *run    // the job that runs; nil: none
	applied *result // nil: the module has not been applied completely
	began   bool    // terraform may have created something
	drift   *sdk.Drift
	// stopComparing ends a comparison with the provider; nil: there was none.
	stopComparing func()
}

func readInstance(dir string) (*instance, error) {
	i := &instance{dir: dir}
	if err := durable.ReadJSON(filepath.Join(dir, recordFile), &i.record); err != nil {
		return nil, err
	}
	err := i.read()
	return i, err
}

// read reads the results of jobs.
func (i *instance) read() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, err := os.Stat(filepath.Join(i.dir, beganFile))
	i.began = err == nil
	var applied result
	err = durable.ReadJSON(filepath.Join(i.dir, appliedFile), &applied)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		i.applied = &applied
	}
	return err
}

// interrupted is the end of an instance whose job was killed.
const interrupted = "terraform was interrupted while it applied the module, so some resources may be missing"

// view returns the instance as the daemon sees it.
func (i *instance) view() sdk.Instance {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := &i.record.Spec
	v := sdk.Instance{
		ID: s.ID, Cluster: s.Cluster, Generation: s.Generation, Service: s.Service, Revision: s.Revision,
		RevisionDigest: s.RevisionDigest,
		State:          sdk.StateCreating, Fingerprint: i.record.Fingerprint, Created: i.record.Created,
	}
	switch {
	case i.applied != nil && i.applied.Error == "":
		v.State, v.Addresses, v.Drift = sdk.StateRunning, i.applied.Addresses, i.drift
		v.Zone = i.applied.Zone
	case i.applied != nil:
		v.State, v.Exit = sdk.StateExited, &sdk.Exit{Code: 1, Message: i.applied.Error, At: i.applied.At}
	case i.began && i.run == nil:
		v.State, v.Exit = sdk.StateExited, &sdk.Exit{Code: -1, Message: interrupted, At: i.record.Created}
	}
	return v
}

// find returns an instance, or nil.
func (t *target) find(id string) *instance {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.instances[id]
}

func (t *target) all() []*instance {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]*instance, 0, len(t.instances))
	for _, i := range t.instances {
		list = append(list, i)
	}
	return list
}

// clusterID returns the cluster of the target. A backend may also have the instances of others.
func (t *target) clusterID() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cluster
}

// isForeign reports whether an instance is of another cluster, and was only found in the backend: no job of it has run
// here.
func (t *target) isForeign(i *instance) bool {
	_, err := os.Stat(filepath.Join(i.dir, logFile))
	return i.record.Spec.Cluster != t.clusterID() && errors.Is(err, fs.ErrNotExist)
}

// views returns the instances of a cluster, or of all clusters if it is empty.
func (t *target) views(cluster string) []sdk.Instance {
	list := []sdk.Instance{}
	for _, i := range t.all() {
		if v := i.view(); cluster == "" || v.Cluster == cluster {
			list = append(list, v)
		}
	}
	return list
}

// forget removes the files of an instance of which nothing is left.
func (t *target) forget(i *instance) error {
	// The next process could not read a folder that is half removed. It removes those whose name is not an id.
	removed := filepath.Join(filepath.Dir(i.dir), ".removed-"+i.record.Spec.ID)
	if err := durable.Rename(i.dir, removed); err != nil {
		return err
	}
	t.mu.Lock()
	delete(t.instances, i.record.Spec.ID)
	t.mu.Unlock()
	v := i.view()
	v.State, v.Exit = sdk.StateDestroyed, nil
	t.Watchers.Changed(v)
	return durable.RemoveTree(removed)
}
