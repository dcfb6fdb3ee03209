package process_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// lose ends the driver and deletes its state directory.
func (n *node) lose() {
	n.Helper()
	n.close()
	if err := os.RemoveAll(n.req.StateDir); err != nil {
		n.Fatal(err)
	}
	if err := os.MkdirAll(n.req.StateDir, 0o700); err != nil {
		n.Fatal(err)
	}
}

// pidIn reads the process id that a script has written.
func (n *node) pidIn(file string) int {
	n.Helper()
	var pid int
	for deadline := time.Now().Add(patience); ; {
		data, err := os.ReadFile(file)
		if _, scanErr := fmt.Sscan(string(data), &pid); err == nil && scanErr == nil {
			return pid
		}
		if time.Now().After(deadline) {
			n.Fatalf("%s has no process id: %v", file, err)
		}
		<-time.After(5 * time.Millisecond)
	}
}

func running(pid int) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(data), ") Z ")
}

// The state directory is deleted while instances run. The driver must find them from the kernel's process table, report
// them correctly, and be able to destroy them.
func TestLostState(t *testing.T) {
	n := newNode(t)
	tells := n.spec("/bin/sh", "-c", "echo $$ > "+n.shared+"/tells; exec sleep 3600")
	tells.Ports = []sdk.Port{{Name: "http"}, {Name: "admin-api"}}
	silent := n.spec("/usr/bin/env", "-i", "/bin/sh", "-c", "echo $$ > "+n.shared+"/silent; exec sleep 3600")
	mute := n.spec("/bin/sh", "-c", "echo $$ > "+n.shared+"/mute; exec sleep 3600 > /dev/null 2>&1")
	made := n.create(tells)
	n.create(silent)
	n.create(mute)
	pids := map[string]int{}
	for id, file := range map[string]string{tells.ID: "tells", silent.ID: "silent", mute.ID: "mute"} {
		pids[id] = n.pidIn(filepath.Join(n.shared, file))
	}
	n.lose()
	n.open()
	list, err := n.driver.List(t.Context(), n.req.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]sdk.Instance{}
	for _, i := range list {
		found[i.ID] = i
	}
	if len(found) != 3 {
		t.Fatalf("found %v, want 3", list)
	}
	for id, i := range found {
		if i.State != sdk.StateRunning || i.Fingerprint != sdk.FingerprintLost || i.Cluster != n.req.Cluster {
			t.Errorf("%s is reported as %+v", id, i)
		}
	}
	got := found[tells.ID]
	if got.Service != "web" || got.Revision != 1 || got.RevisionDigest != tells.RevisionDigest || got.Generation != 1 {
		t.Errorf("labels are %+v", got)
	}
	if supported := os.Geteuid() == 0; supported && found[silent.ID].Service != "web" {
		t.Errorf("an instance without an environment has labels %+v", found[silent.ID])
	}
	for port, address := range made.Addresses {
		if got.Addresses[port] != address {
			t.Errorf("port %s is at %q, it was at %q", port, got.Addresses[port], address)
		}
	}
	if _, err := n.driver.Create(t.Context(), tells); sdk.CodeOf(err) != sdk.CodeConflict {
		t.Errorf("Create of an instance whose making is lost: %v, want a conflict", err)
	}
	n.reopen() // the record is as good as another one now
	for id, pid := range pids {
		if !running(pid) {
			t.Errorf("%s ended before the request to stop", id)
		}
		if err := n.driver.Destroy(t.Context(), id, time.Second); err != nil {
			t.Errorf("Destroy %s: %v", id, err)
		}
		if running(pid) {
			t.Errorf("%s runs on after Destroy", id)
		}
	}
}

// Processes that look like instances but are not must not be touched: those of another cluster, of a user outside the
// range of instances, and of a state directory that still exists.
func TestLostStateSpoofed(t *testing.T) {
	n := newNode(t)
	n.lose()
	claim := func(id, cluster string) *exec.Cmd {
		cmd := exec.Command("/bin/sleep", "3600")
		cmd.Env = []string{
			"INSTAR_INSTANCE=" + id, "INSTAR_CLUSTER=" + cluster, "INSTAR_SERVICE=web",
			"INSTAR_DIR=" + filepath.Join(n.req.StateDir, "instances", id, "dir"),
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		return cmd
	}
	commands := []*exec.Cmd{claim("other-cluster", "another")}
	elsewhere := claim("elsewhere", n.req.Cluster)
	elsewhere.Env[3] = "INSTAR_DIR=/somewhere/else/instances/elsewhere/dir"
	commands = append(commands, elsewhere)
	if os.Geteuid() == 0 {
		stranger := claim("stranger", n.req.Cluster)
		stranger.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
		commands = append(commands, stranger, claim("root", n.req.Cluster))
	}
	// A process in a container with the same path, whose state still exists: its file is not deleted.
	log := filepath.Join(n.req.StateDir, "instances", "theirs", "log", "stdout")
	if err := os.MkdirAll(filepath.Dir(log), 0o700); err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	theirs := claim("theirs", n.req.Cluster)
	theirs.Stdout = out
	if err := os.Link(log, filepath.Join(t.TempDir(), "kept")); err != nil {
		t.Fatal(err)
	}
	commands = append(commands, theirs)
	for _, cmd := range commands {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // killed
		})
	}
	if err := errors.Join(out.Close(), os.RemoveAll(filepath.Join(n.req.StateDir, "instances"))); err != nil {
		t.Fatal(err)
	}
	n.open()
	for _, cluster := range []string{n.req.Cluster, "another"} {
		if list, err := n.driver.List(context.Background(), cluster); err != nil || len(list) > 0 {
			t.Errorf("in cluster %s: %+v, %v; want nothing", cluster, list, err)
		}
	}
	for _, cmd := range commands {
		if !running(cmd.Process.Pid) {
			t.Errorf("%v was ended", cmd.Env)
		}
	}
}

// An instance with a damaged or deleted file stays in the list, never starts a second time, and can be destroyed.
func TestDamagedRecords(t *testing.T) {
	for _, c := range []struct {
		file              string
		isDeleted, isOver bool
	}{
		{file: "instance.json"},
		{file: "instance.json", isDeleted: true},
		{file: "instance.json", isOver: true},
		{file: "started.json"},
		{file: "started.json", isDeleted: true},
		{file: "started.json", isOver: true},
		{file: "exit.json", isOver: true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			n := newNode(t)
			spec := n.spec("/bin/sh", "-c", "echo $$ > "+n.shared+"/pid; exec sleep 3600")
			n.create(spec)
			pid := n.pidIn(filepath.Join(n.shared, "pid"))
			n.close()

			want := sdk.StateRunning
			if c.isOver {
				want = sdk.StateExited
				_ = syscall.Kill(pid, syscall.SIGKILL) // the next line checks it
				waittest.Until(t, "the process has ended", func() bool { return !running(pid) })
			}
			path := filepath.Join(n.req.StateDir, "instances", spec.ID, c.file)
			err := os.WriteFile(path, []byte(`{"form`), 0o600)
			if c.isDeleted {
				err = os.Remove(path)
			}
			if err != nil {
				t.Fatal(err)
			}

			n.open()
			_, _ = n.driver.Create(t.Context(), spec)                       // a conflict if the record was lost
			waittest.For(t, "the instance is "+string(want), func() error { // the end of a zombie is noticed later
				list, err := n.driver.List(t.Context(), n.req.Cluster)
				if err != nil || len(list) != 1 || list[0].State != want {
					return fmt.Errorf("the list has %+v, %w", list, err)
				}
				return nil
			})
			if err := n.driver.Destroy(t.Context(), spec.ID, time.Second); err != nil || running(pid) {
				t.Errorf("Destroy: %v; the first process runs: %t", err, running(pid))
			}
		})
	}
}
