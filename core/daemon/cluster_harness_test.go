package daemon_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// member is a node of a test's cluster. It runs in this process.
type member struct {
	*testing.T
	name    string
	path    string
	address string // of the cluster; the same after restarts
	change  func(*daemon.Config)

	daemon  *daemon.Daemon
	client  *client.Client     // of the running daemon
	cancel  context.CancelFunc // of the start
	started chan struct{}      // closed when Start has returned
	ended   chan error         // receives the result of Wait
}

// newMember returns a node that is not running yet. It has no targets, so it needs no teardown.
func newMember(t *testing.T, name string) *member {
	t.Helper()
	need.Processor(t)
	parent, err := os.MkdirTemp("", "instar-") //nolint:usetesting // the paths of t.TempDir are too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	m := &member{T: t, name: name, path: filepath.Join(parent, name), address: freeAddress(t)}
	t.Cleanup(func() {
		m.stop()
		if err := os.RemoveAll(parent); err != nil {
			t.Error(err)
		}
	})
	return m
}

func (m *member) config() daemon.Config {
	c := daemon.Config{
		StrictLoops: true,
		DataDir:     m.path, Node: m.name, Version: "1.0.0", AutoLock: true,
		Logger: hclog.New(&hclog.LoggerOptions{Name: m.name, Level: hclog.Warn, Output: m.Output()}),
		Membership: &daemon.Membership{
			Listen: m.address, DeadAfter: time.Hour, Every: 50 * time.Millisecond, Stable: 100 * time.Millisecond,
		},
	}
	if m.change != nil {
		m.change(&c)
	}
	return c
}

// run starts the node, and returns when its socket answers.
func (m *member) run() {
	m.Helper()
	d, err := daemon.New(m.config())
	if err != nil {
		m.Fatal(err)
	}
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	started := make(chan struct{})
	m.daemon, m.client, m.ended, m.cancel, m.started = d, nil, ended, cancel, started
	go func() {
		err := d.Start(ctx)
		close(started)
		if err == nil {
			err = d.Wait()
		}
		ended <- err
	}()
	m.await("an answer of "+m.name, func() bool {
		select {
		case err := <-ended:
			ended <- err // for stop
			m.Fatalf("%s ended at its start: %v", m.name, err)
		default:
		}
		_, err := m.api().Health(m.Context())
		return err == nil
	})
	m.address = d.ClusterAddress()
}

// stop stops the node gracefully.
func (m *member) stop() {
	m.Helper()
	if m.daemon == nil {
		return
	}
	select {
	case <-m.started:
	default:
		m.cancel() // otherwise it could wait forever
		<-m.started
	}
	defer m.cancel()
	if err := m.daemon.Close(); err != nil {
		m.Errorf("%s: %v", m.name, err)
	}
	<-m.ended //nolint:errcheck // end returns the result
	m.daemon = nil
}

// end waits until the node ends by itself, and returns the reason.
func (m *member) end() error {
	m.Helper()
	select {
	case err := <-m.ended:
		m.ended <- err
		m.stop()
		return err
	case <-time.After(limit):
		m.Fatalf("%s has not ended", m.name)
		return nil
	}
}

// api returns the same client while a daemon runs, so that a poll needs no new connection.
func (m *member) api() *client.Client {
	m.Helper()
	if m.client == nil {
		c, err := client.New("unix://" + filepath.Join(m.path, "instar.sock"))
		if err != nil {
			m.Fatal(err)
		}
		m.Cleanup(c.Close)
		m.client = c
	}
	return m.client
}

func (m *member) await(what string, ok func() bool) {
	m.Helper()
	waittest.Until(m, what, ok)
}

// ready waits until the replica of the node is current.
func (m *member) ready() {
	m.Helper()
	m.await(m.name+" is ready", func() bool {
		health, err := m.api().Health(m.Context())
		return err == nil && health.Ready
	})
}

func (m *member) token(want core.JoinTokenRequest) string {
	m.Helper()
	made, err := m.api().CreateJoinToken(m.Context(), client.Write{}, want)
	if err != nil {
		m.Fatal(err)
	}
	return made.Text
}

// join makes the node a member and waits until it is ready.
func (m *member) join(token string) {
	m.Helper()
	if _, err := m.api().ClusterJoin(m.Context(), client.Write{}, token); err != nil {
		m.Fatalf("%s: %v", m.name, err)
	}
	m.ready()
}

// refused joins with an invalid token, and returns the error.
func (m *member) refused(token string, code core.Code) refusal {
	m.Helper()
	_, err := m.api().ClusterJoin(m.Context(), client.Write{}, token)
	wantCode(m.T, err, code)
	e, ok := core.AsError(err)
	if !ok {
		return refusal{Message: err.Error()}
	}
	return refusal{e.Message, e.Hint}
}

// refusal returns the text that users read.
type refusal struct{ Message, Hint string }

func (m *member) status() core.ClusterStatus {
	m.Helper()
	s, err := m.api().ClusterStatus(m.Context())
	if err != nil {
		m.Fatal(err)
	}
	return s
}

// write writes a record through the node.
func (m *member) write() {
	m.Helper()
	m.await("a write through "+m.name, func() bool {
		_, err := m.api().CreateJoinToken(m.Context(), client.Write{}, core.JoinTokenRequest{})
		switch core.CodeOf(err) {
		case core.CodeNotLeader, core.CodeUnavailable, core.CodeTimeout: // an election can last longer than a request
			return false
		}
		if err != nil {
			m.Fatalf("a write through %s: %v", m.name, err)
		}
		return true
	})
}

// With the race detector, more than calmSize nodes in one process are too slow for a heartbeat every half second. They
// would hold elections all the time, and writes would succeed only by chance.
const (
	calmSize      = 3
	calmHeartbeat = 3 * time.Second
)

// found starts a cluster with the given numbers of voters and workers.
func found(t *testing.T, voters, workers int) []*member {
	t.Helper()
	if voters+workers > calmSize {
		return foundWith(t, voters, workers, calm)
	}
	return foundWith(t, voters, workers, nil)
}

func calm(c *daemon.Config) { c.Membership.Heartbeat = calmHeartbeat }

// foundWith is like found, and changes the configuration of each node.
func foundWith(t *testing.T, voters, workers int, change func(*daemon.Config)) []*member {
	t.Helper()
	var all []*member
	for i := range voters + workers {
		m := newMember(t, fmt.Sprint("n", i+1))
		m.change = change
		m.run()
		all = append(all, m)
	}
	if _, err := all[0].api().ClusterInit(t.Context(), client.Write{}, "test"); err != nil {
		t.Fatal(err)
	}
	all[0].ready()
	for i, m := range all[1:] {
		role := core.RoleVoter
		if i+1 >= voters {
			role = core.RoleWorker
		}
		m.join(all[0].token(core.JoinTokenRequest{Role: role, Node: m.name}))
	}
	awaitVoters(all[0], voters)
	return all
}

// awaitVoters waits until the cluster has the given number of voters.
func awaitVoters(m *member, voters int) {
	m.Helper()
	m.await(fmt.Sprintf("%d members vote", voters), func() bool {
		s, err := m.api().ClusterStatus(m.Context())
		return err == nil && s.Voters == voters && s.Leader != ""
	})
}

// leader waits for a leader, and returns it and the other running nodes.
func leader(all []*member) (*member, []*member) {
	var found *member
	var rest []*member
	all[0].Helper()
	all[0].await("there is a leader", func() bool {
		found, rest = nil, nil
		for _, m := range all {
			if m.daemon == nil {
				continue
			}
			health, err := m.api().Health(m.Context())
			if err == nil && health.Leader == m.name {
				found = m
			} else {
				rest = append(rest, m)
			}
		}
		return found != nil
	})
	return found, rest
}
