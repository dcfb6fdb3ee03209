package driverhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/launch"
)

// session is the connection to one process of a target.
type session struct {
	proc   *launch.Process
	driver sdk.Driver
	desc   sdk.Description
	timing timing
	path   string // of the binary at the launch
	digest core.Digest
	up     time.Time   // time of the configuration
	public core.Driver // desc in the form for other nodes

	outbound string // Config.Outbound at the launch

	ctx    context.Context // ends with the session and all its streams
	cancel context.CancelFunc
	calls  sync.WaitGroup // running calls; Add requires target.mu and the current session
	probes sync.WaitGroup
	// working counts the running calls that may take long.
	working atomic.Int32
	settled bool            // used only by supervise: the binary works
	known   <-chan struct{} // closed by probed
	probed  func()          // called after the first report or failure of Probe

	mu      sync.Mutex
	health  sdk.Health  // last report of Probe
	held    *sdk.Health // see holdHealth; nil: health counts
	trouble map[string]string
}

// Sources of problems. The first one with a problem determines the reason of the target.
var troubles = []string{"configure", "ping", "probe"}

// newSession reads the description of a process. It returns an error if the description does not match the file name.
func newSession(
	ctx context.Context, t *target, proc *launch.Process, path string, digest core.Digest, describeLimit time.Duration,
) (*session, error) {
	driver, err := proc.Driver(sdk.Kind(t.key.kind))
	if err != nil {
		return nil, err
	}
	s := &session{
		proc: proc, driver: driver, timing: t.host.timing, path: path, digest: digest, trouble: map[string]string{},
	}
	s.desc, err = describe(ctx, driver, t.key.kind, t.key.driver, describeLimit)
	if err != nil {
		return nil, err
	}
	s.public, err = Driver(s.desc, proc.State().Protocol)
	if err != nil {
		return nil, err
	}
	s.public = t.host.identified(s.public, path, digest)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	known := make(chan struct{})
	s.probed, s.known = sync.OnceFunc(func() { close(known) }), known
	s.setTrouble("probe", "not probed yet")
	return s, nil
}

// describe reads and checks a description.
func describe(
	ctx context.Context, driver sdk.Driver, kind core.DriverKind, name string, limit time.Duration,
) (sdk.Description, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	d, err := driver.Describe(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return d, fmt.Errorf("it did not answer Describe within %s", limit)
	}
	if err != nil {
		return d, fmt.Errorf("Describe: %w", err)
	}
	if string(d.Kind) != string(kind) || d.Name != name {
		return d, fmt.Errorf("%s is the %s driver %q: the name of its file must be %s",
			binaryName(kind, name), d.Kind, d.Name, binaryName(core.DriverKind(d.Kind), d.Name))
	}
	return d, description.Validate(d)
}

// configure assigns the process to the target.
func (s *session) configure(ctx context.Context, req sdk.ConfigureRequest) error {
	ctx, cancel := context.WithTimeout(ctx, s.timing.configure)
	defer cancel()
	err := s.driver.Configure(ctx, req)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it did not answer Configure within %s: %w", s.timing.configure, err)
	}
	return err
}

// setTrouble sets the problem of one source; an empty text removes it.
func (s *session) setTrouble(source, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text == "" {
		delete(s.trouble, source)
		return
	}
	s.trouble[source] = text
}

// state returns the state of the target according to this process.
func (s *session) state() (health sdk.Health) {
	s.mu.Lock()
	defer s.mu.Unlock()
	health = *cmp.Or(s.held, &s.health)
	for _, source := range troubles {
		if text, ok := s.trouble[source]; ok {
			health.Healthy, health.Reason = false, text
			return health
		}
	}
	if !health.Healthy && health.Reason == "" {
		health.Reason = "the driver reports that it is not healthy, and gives no reason"
	}
	return health
}

// holdHealth ignores further reports of Probe until the returned function is called. A process that has handed over
// reports that it is unhealthy, although its successor serves.
func (s *session) holdHealth() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.health
	s.held = &last
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.held = nil
	}
}

// inherit copies the last health from the old process until this one reports its own. So a target does not become
// unhealthy during a replacement.
func (s *session) inherit(old *session) {
	old.mu.Lock()
	health, unknown := *cmp.Or(old.held, &old.health), old.trouble["probe"] != ""
	old.mu.Unlock()
	if unknown {
		return
	}
	s.mu.Lock()
	s.health = health
	s.mu.Unlock()
	s.setTrouble("probe", "")
}

// awaitHealth waits until the target's health is known. Otherwise a restarted daemon would first report a working
// driver as unhealthy, and the leader would assume that it gets no requests.
func (s *session) awaitHealth(ctx context.Context) {
	select {
	case <-s.known:
	case <-s.proc.Done():
	case <-ctx.Done():
	}
}

// leave ends the session. The process continues.
func (s *session) leave() {
	s.cancel()
	s.probes.Wait()
	s.proc.Detach()
}

// stop ends the session and the process.
func (s *session) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), s.timing.stop)
	defer cancel()
	s.cancel()
	err := s.proc.Stop(ctx)
	s.probes.Wait()
	return err
}
