package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// sourceNode is a node that lets services use the directory srv, which has the subdirectories web and money.
type sourceNode struct {
	*node
	srv string
}

func newSourceNode(t *testing.T, change func(v *volumes.Config, srv string)) *sourceNode {
	n := &sourceNode{node: makeNode(t), srv: t.TempDir()}
	n.check(os.Mkdir(filepath.Join(n.srv, "web"), 0o700))
	n.check(os.Mkdir(filepath.Join(n.srv, "money"), 0o700))
	n.bubble, n.volumes = true, volumes.Config{Dir: filepath.Join(t.TempDir(), "volumes"), Allow: []string{n.srv}}
	change(&n.volumes, n.srv)
	n.start()
	return n
}

func (n *sourceNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// run starts an instance of web with a source below srv. It must fail with refusal, or run if that is empty.
func (n *sourceNode) run(id, source, refusal string) {
	n.t.Helper()
	n.deploy(revision(func(s *core.Spec) {
		s.Volumes = []core.VolumeSpec{{Name: "data", Path: "data", Source: filepath.Join(n.srv, source), Shared: true}}
	}), id)
	n.after(time.Second)
	s := n.status(id)
	if refusal == "" && (s.Failure != nil || s.Phase < core.InstanceRunning) ||
		refusal != "" && (s.Failure == nil || !strings.Contains(s.Failure.Message, refusal)) {
		n.t.Fatalf("with the source %q, the instance is %s (%+v), want %q", source, s.Phase, s.Failure, refusal)
	}
}

func (n *sourceNode) wantProblem(want string) {
	n.t.Helper()
	n.after(time.Minute)
	stored, _ := state.Nodes.Get(n.state.View(), "n1")
	if got := stored.VolumeProblems; want == "" && len(got) > 0 ||
		want != "" && (len(got) != 1 || !strings.Contains(got[0].Message, want)) {
		n.t.Fatalf("the node reports %+v, want %q", got, want)
	}
}

func TestReservedSourcesAreForTheirServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSourceNode(t, func(v *volumes.Config, srv string) {
			v.Reserved = map[string][]string{filepath.Join(srv, "money"): {"money"}, filepath.Join(srv, "web"): {"we*"}}
		})
		n.check(os.Symlink("money", filepath.Join(n.srv, "link")))
		n.run("web-1", "money", "reserves")
		n.run("web-2", "", "reserves")
		n.run("web-3", "link", "reserves")
		n.run("web-4", "web", "")
	})
}

// A changed file system is reported while the instance runs, and the next one waits until an operator accepts it.
func TestChangedFileSystemIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSourceNode(t, func(*volumes.Config, string) {})
		n.run("web-1", "web", "")
		n.wantProblem("")
		dir := volumedir.Dir(n.volumes.Dir)
		use := dir.Uses()[0]
		use.FileSystem.Mount = "/srv/disk"
		n.check(dir.WriteUse(&use))
		n.wantProblem("it was on the file system at /srv/disk")
		before := n.store.Seq()
		n.after(time.Hour)
		if n.store.Seq() != before {
			t.Error("the node writes while nothing happens")
		}
		n.run("web-2", "web", "truncate -s 0 "+dir.UseFile(&use))
		n.check(os.Truncate(dir.UseFile(&use), 0))
		n.run("web-3", "web", "")
		n.wantProblem("")
	})
}

func TestFirstUseWaitsForAMountPointOfFstab(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fstab := filepath.Join(t.TempDir(), "fstab")
		n := newSourceNode(t, func(v *volumes.Config, _ string) { v.Fstab = fstab })
		table := "# disks\n/dev/a / ext4 defaults 0 1\n/dev/b " + n.srv + "/money xfs nofail 0 2\n/dev/c " + n.srv +
			"/web xfs noauto 0 0\n"
		n.check(os.WriteFile(fstab, []byte(table), 0o600))
		n.run("web-1", "money", "but not mounted")
		n.run("web-2", "web", "")
	})
}

// An instance that an earlier version has started with files of instard can be replaced, and the node reports it.
func TestSourceThatRunsAlreadyStaysAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSourceNode(t, func(*volumes.Config, string) {})
		n.run("web-1", "web", "")
		n.stop()
		n.check(os.RemoveAll(n.volumes.Dir + ".created"))
		n.volumes.DataDir = n.srv
		n.start()
		n.run("web-2", "web", "")
		n.wantProblem("belongs to instard")
		n.run("web-3", "money", "belongs to instard")
	})
}
