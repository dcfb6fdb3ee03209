package host_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const (
	// release is the version that the tests upgrade. It runs drivers and instances in the cgroup of instard.service.
	release = "14b824c9"
	// version is that of the package of the working tree.
	version = "0.0.1"
)

// files are what the tests install.
type files struct{ repository, current, clerk string }

// buildFolder has what buildOnce builds. TestMain removes it.
var buildFolder string

var buildOnce = sync.OnceValues(func() (f files, err error) {
	ctx := context.Background()
	f.repository, err = node.Repository()
	if err != nil {
		return f, err
	}
	buildFolder, err = os.MkdirTemp("", "hosts-")
	if err != nil {
		return f, err
	}
	f.current, f.clerk = filepath.Join(buildFolder, "instar.deb"), filepath.Join(buildFolder, "clerk")
	return f, errors.Join(host.BuildPackage(ctx, f.repository, version, f.current),
		node.BuildPackage(ctx, f.repository, "./e2e/host/clerk", f.clerk))
})

func TestMain(m *testing.M) {
	m.Run()
	_ = os.RemoveAll(buildFolder) // a temporary folder
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// server is a machine in a test. An error ends the test.
type server struct {
	*host.Machine
	files
	t       *testing.T
	network *lab.Lab
	api     *client.Client
}

// newServers returns machines that are switched off.
func newServers(t *testing.T, suite string, count int) []*server {
	t.Helper()
	need.Root(t)
	f, err := buildOnce()
	failOn(t, err)
	image, err := host.BuildImage(t.Context(), f.repository, suite)
	failOn(t, err)
	dir, err := node.TempDir()
	failOn(t, err)
	network, err := lab.New(t.Context(), count)
	failOn(t, err)
	t.Cleanup(func() { failOn(t, errors.Join(network.Close(), os.RemoveAll(dir))) })
	var servers []*server
	for i := 1; i <= count; i++ {
		m, err := host.New(t.Context(), network, i, image, filepath.Join(dir, fmt.Sprint(i)))
		failOn(t, err)
		s := &server{Machine: m, files: f, t: t, network: network}
		t.Cleanup(s.tearDown)
		servers = append(servers, s)
	}
	return servers
}

func (s *server) tearDown() {
	ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit)
	defer cancel()
	if s.t.Failed() {
		logs, _ := s.Run(ctx, `set +e; timeout 20 instar status; instar events; systemd-cgls -l; journalctl -o short-precise
			tail -n 200 /var/lib/instar/drivers/targets/*/log `+databaseLog) // as much as there is
		node.SaveLogs(s.t, []byte(logs+"\n--- console\n"+s.Console()))
	}
	failOn(s.t, s.CutPower(ctx))
}

// patiently returns a context that ends only if something hangs.
func (s *server) patiently() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*waittest.Limit)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *server) run(script string) string {
	s.t.Helper()
	out, err := s.Run(s.patiently(), script)
	failOn(s.t, err)
	return out
}

// expect fails the test, which goes on, if a script fails.
func (s *server) expect(what, script string) {
	s.t.Helper()
	if _, err := s.Run(s.patiently(), script); err != nil {
		s.t.Errorf("want that %s: %v", what, err)
	}
}

// expectNone fails the test, which goes on, if a line of a script's output has one of the words.
func (s *server) expectNone(script string, words ...string) {
	s.t.Helper()
	var found []string
	for line := range strings.Lines(s.run(script)) {
		if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(line, word) }) {
			found = append(found, line)
		}
	}
	if len(found) > 0 {
		s.t.Errorf("%s prints %d lines that it must not:\n%s",
			script, len(found), strings.Join(found[:min(len(found), 10)], ""))
	}
}

// await repeats a check until it passes. It pauses between the attempts, because the machine is slow.
func (s *server) await(what string, check func() error) {
	s.t.Helper()
	waittest.For(s.t, what, func() error {
		err := check()
		if err != nil {
			<-time.After(500 * time.Millisecond)
		}
		return err
	})
}

func (s *server) awaitScript(what, script string) {
	s.t.Helper()
	s.await(what, func() error {
		_, err := s.Run(s.patiently(), script)
		return err
	})
}

func (s *server) boot(withData bool) {
	s.t.Helper()
	failOn(s.t, s.Boot(s.patiently(), withData))
	s.connect()
}

// connect makes the client of the daemon on a machine that has booted.
func (s *server) connect() {
	s.t.Helper()
	socket, err := s.Forward(s.patiently(), "/run/instar/instar.sock")
	failOn(s.t, err)
	s.api, err = client.New("unix://" + socket)
	failOn(s.t, err)
	s.t.Cleanup(s.api.Close)
}

// released returns the package of the release. Building it takes minutes, and most tests do not need it.
func (s *server) released() string {
	s.t.Helper()
	deb, err := host.ReleasedPackage(s.t.Context(), s.repository, release)
	failOn(s.t, err)
	return deb
}

// install installs or upgrades the package.
func (s *server) install(deb string) {
	s.t.Helper()
	failOn(s.t, s.Copy(s.patiently(), deb, "/run/instar.deb"))
	s.run("DEBIAN_FRONTEND=noninteractive dpkg --force-confold -i /run/instar.deb; rm /run/instar.deb")
}

// awaitServing waits until exactly the declared instances exist and are healthy, and returns their ids.
func (s *server) awaitServing(counts map[string]int) (ids []string) {
	s.t.Helper()
	s.await("all services to be healthy", func() error {
		page, err := s.api.Instances(s.patiently(), client.List{})
		if err != nil {
			return err
		}
		ids = nil
		healthy := map[string]int{}
		for _, view := range page.Items {
			if view.Status != nil && view.Status.Phase.Over() {
				continue
			}
			if view.Status == nil || !view.Status.Healthy || view.Instance.Desired != core.DesiredRun {
				return fmt.Errorf("%s should %s, and is %+v", view.Instance.ID, view.Instance.Desired, view.Status)
			}
			ids = append(ids, view.Instance.ID)
			healthy[view.Instance.Service]++
		}
		if !maps.Equal(healthy, counts) {
			return fmt.Errorf("%v are healthy, want %v", healthy, counts)
		}
		return nil
	})
	slices.Sort(ids)
	return ids
}

// records returns the audit log, and checks the invariants in it.
func (s *server) records() []core.Record {
	s.t.Helper()
	records, err := judge.Read(s.patiently(), s.api)
	failOn(s.t, err)
	// The leader's clock for deadlines may differ by 100 ms from that of the records, and on these machines it does.
	broken, err := judge.AllWithClocks(records, 200*time.Millisecond)
	failOn(s.t, err)
	for _, line := range slices.Compact(broken) {
		s.t.Error(line)
	}
	return records
}

// expectNoFailures checks that the audit log has no failed or lost instance and no back-off after its first records.
func (s *server) expectNoFailures(first int) {
	s.t.Helper()
	for _, record := range s.records()[first:] {
		for _, op := range record.Txn.Ops {
			var value struct {
				Phase   string
				Backoff *core.Backoff
			}
			if op.Delete || op.Kind != core.KindInstanceStatus && op.Kind != core.KindService {
				continue
			}
			failOn(s.t, json.Unmarshal(op.Value, &value))
			if value.Phase == core.InstanceFailed.String() || value.Phase == core.InstanceLost.String() || value.Backoff != nil {
				s.t.Errorf("record %d has a failure or a back-off of %s: %s", record.Seq, op.ID, op.Value)
			}
		}
	}
}
