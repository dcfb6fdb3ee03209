package main

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// lookEvery is the interval at which the driver checks the progress of a supervisor.
const lookEvery = 5 * time.Millisecond

// Create is idempotent: if the instance exists, Create returns it in its current state. The complete record is stored
// before the program starts. So if a call was interrupted, the next one continues.
func (d *driver) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(ctx.Err(), d.store.ready()); err != nil {
		return sdk.Instance{}, err // nothing has been created yet
	}
	if spec.ID == "" {
		return sdk.Instance{}, sdk.InvalidConfig("id", "an instance has an id")
	}
	if statedir.IsDestroyed(d.store.dir, spec.ID) {
		return sdk.Instance{}, sdk.Conflict("instance %s was destroyed", spec.ID)
	}
	dir := d.store.instance(spec.ID)
	r, err := readRecord(dir)
	if errors.Is(err, fs.ErrNotExist) {
		r, err = d.store.prepare(dir, spec)
	}
	if err != nil {
		return sdk.Instance{}, err
	}
	if r.Spec.RevisionDigest != spec.RevisionDigest {
		return sdk.Instance{}, sdk.Conflict("instance %s exists with revision %s", spec.ID, r.Spec.RevisionDigest)
	}
	i, err := r.begin(ctx)
	if err == nil {
		d.instances.Changed(i)
	}
	return i, err
}

// prepare creates the directory of an instance. It uses a temporary name first, so that the directory is never
// incomplete.
func (st store) prepare(dir string, spec sdk.InstanceSpec) (*record, error) {
	r := &record{Spec: spec, Created: time.Now().UTC(), Address: st.address, dir: dir}
	var err error
	r.Spec.Ports, err = st.choosePorts(spec.Ports)
	if err != nil {
		return nil, err
	}
	if _, err := r.program(); err != nil {
		return nil, err
	}
	if spec.Resources != (sdk.Resources{}) {
		return nil, sdk.Unsupported("this driver enforces no limits: leave out the service's resources")
	}
	if !exists(st.artifact(spec.Artifact.Digest)) {
		return nil, sdk.NotFound("artifact %s has not been fetched", spec.Artifact.Digest)
	}
	temporary, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(temporary) }() // after the rename, it does not exist any more
	if err := writeMounts(filepath.Join(temporary, "run"), spec.Mounts); err != nil {
		return nil, err
	}
	if err := durable.WriteJSON(filepath.Join(temporary, "spec.json"), r); err != nil {
		return nil, durable.Explain(err, st.dir)
	}
	if err := durable.Rename(temporary, dir); err != nil {
		return nil, err
	}
	return readRecord(dir)
}

func writeMounts(run string, mounts []sdk.Mount) error {
	if err := os.Mkdir(run, 0o700); err != nil {
		return err
	}
	for _, m := range mounts {
		if !filepath.IsLocal(m.Path) || filepath.Clean(m.Path) != m.Path || m.Path == "." {
			return sdk.InvalidConfig("mounts", "path %q does not stay inside the instance", m.Path)
		}
		mode := os.FileMode(m.Mode).Perm()
		if mode == 0 {
			mode = 0o444
		}
		path := filepath.Join(run, m.Path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := errors.Join(os.WriteFile(path, m.Data, 0o600), os.Chmod(path, mode)); err != nil {
			return err
		}
	}
	return nil
}

// choosePorts sets the ports without a number to free ones that no other instance has.
func (st store) choosePorts(want []sdk.Port) ([]sdk.Port, error) {
	records, err := st.list()
	if err != nil {
		return nil, err
	}
	taken := map[int]bool{}
	for _, r := range records {
		for _, p := range r.Spec.Ports {
			taken[p.Number] = true
		}
	}
	ports := make([]sdk.Port, 0, len(want))
	for _, p := range want {
		for fixed := p.Number != 0; ; {
			l, err := net.Listen("tcp", net.JoinHostPort(st.address, strconv.Itoa(p.Number)))
			if fixed && errors.Is(err, syscall.EADDRINUSE) {
				return nil, sdk.Conflict("port %q: %w", p.Name, err)
			}
			if err != nil {
				return nil, sdk.Unavailable(time.Second, "port %q: %w", p.Name, err)
			}
			number := l.Addr().(*net.TCPAddr).Port
			_ = l.Close() // only the number was needed
			if fixed || !taken[number] {
				p.Number = number
				break
			}
		}
		taken[p.Number] = true
		ports = append(ports, p)
	}
	return ports, nil
}

// begin starts the supervisor, if there is none, and waits until it has started the program.
func (r *record) begin(ctx context.Context) (sdk.Instance, error) {
	var gone <-chan struct{} // nil if another process has started the supervisor; a nil channel blocks
	i, err := r.instance()
	for err == nil && i.State == sdk.StateCreating {
		if pid, failed := supervisor(r.dir); failed == nil && pid == 0 && gone == nil {
			gone, err = startSupervisor(r.dir)
			if err != nil {
				return i, err
			}
		}
		pause := time.NewTimer(lookEvery)
		select {
		case <-ctx.Done():
			return i, ctx.Err() // the next call continues from here
		case <-gone:
			gone = nil
			if pid, failed := supervisor(r.dir); failed == nil && pid != 0 {
				break // the supervisor of a killed driver was faster; wait for that one
			}
			i, err = r.instance()
			if err == nil && i.State == sdk.StateCreating {
				err = errors.New("the supervisor ended; why is in " + filepath.Join(r.dir, "output"))
			}
			return i, err
		case <-pause.C:
		}
		i, err = r.instance()
	}
	return i, err
}

// Destroy is idempotent. It marks the id first, so that nothing can start with it any more. List returns the instance
// until its program and its supervisor have exited.
func (d *driver) Destroy(ctx context.Context, id string, grace time.Duration) error {
	st, err := d.configured()
	if err != nil {
		return err
	}
	r, err := d.mark(st, id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	dir := r.dir
	if err := stop(ctx, dir, grace); err != nil { // may take as long as grace, so it does not block other calls
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	last, err := r.instance()
	if err != nil {
		return err
	}
	// After this rename, the instance does not exist any more. If the driver crashes here, the next Configure deletes
	// the directory.
	rest := filepath.Join(filepath.Dir(dir), ".gone-"+filepath.Base(dir))
	if err := os.Rename(dir, rest); err != nil {
		if errors.Is(err, fs.ErrNotExist) { // another call was faster
			return nil
		}
		return err
	}
	last.State, last.Exit = sdk.StateDestroyed, nil
	d.instances.Changed(last)
	return os.RemoveAll(rest)
}

// mark waits for a running Create, marks the id as destroyed, and returns the instance.
func (d *driver) mark(st store, id string) (*record, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := statedir.MarkDestroyed(st.dir, id); err != nil {
		return nil, err
	}
	return readRecord(st.instance(id))
}

// stop sends SIGTERM to the program, waits for at most grace, and then kills it.
func stop(ctx context.Context, dir string, grace time.Duration) error {
	deadline := time.Now().Add(grace)
	var sent os.Signal
	for {
		want := os.Signal(syscall.SIGTERM)
		if !time.Now().Before(deadline) {
			want = syscall.SIGINT // tells the supervisor to kill the program
		}
		pid, err := supervisor(dir)
		alive := pid != 0
		if alive && want != sent {
			alive, err = signalSupervisor(dir, want)
			sent = want
		}
		if err != nil || !alive {
			return err
		}
		if err := retry.Pause(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// Inspect returns an instance.
func (d *driver) Inspect(_ context.Context, id string) (sdk.Instance, error) {
	st, err := d.configured()
	if err != nil {
		return sdk.Instance{}, err
	}
	r, err := readRecord(st.instance(id))
	if errors.Is(err, fs.ErrNotExist) {
		return sdk.Instance{}, sdk.NotFound("no instance %q", id)
	}
	if err != nil {
		return sdk.Instance{}, err
	}
	return r.instance()
}

// List returns all instances of a cluster.
func (d *driver) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	all, err := d.present(ctx)
	return slices.DeleteFunc(all, func(i sdk.Instance) bool { return i.Cluster != cluster }), err
}

// present returns the instances of all clusters.
func (d *driver) present(context.Context) ([]sdk.Instance, error) {
	st, err := d.configured()
	if err != nil {
		return nil, err
	}
	records, err := st.list()
	if err != nil {
		return nil, err
	}
	instances := make([]sdk.Instance, 0, len(records))
	for _, r := range records {
		i, err := r.instance()
		if err != nil {
			return nil, err
		}
		instances = append(instances, i)
	}
	return instances, nil
}
