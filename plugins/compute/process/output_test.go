package process_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// collectors returns the processes that collect the output of the node's instances.
func (n *node) collectors() []int {
	n.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		n.Fatal(err)
	}
	var pids []int
	for _, file := range files {
		data, _ := os.ReadFile(file) // one that has ended meanwhile has none
		if string(data) == "instar-collector\x00"+n.req.StateDir+"\x00" {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err != nil {
				n.Fatal(err)
			}
			pids = append(pids, pid)
		}
	}
	return pids
}

// A program may open its output again with O_TRUNC. All lines of a stream must be kept in order.
func TestOutputOpenedAnew(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sh",
		"-c", `echo 1; echo 2 >/dev/stderr; echo 3 >/dev/stdout; echo 4 >>/dev/stderr; echo 5 >/proc/self/fd/1
		(echo 6 >/dev/stderr) 2>&1; echo 7 | tee /dev/stderr >/dev/null; printf 8`)
	n.output(spec)
	streams := map[string]string{}
	err := n.driver.Logs(t.Context(), spec.ID, sdk.LogOptions{}, func(l sdk.LogLine) error {
		streams[l.Stream] += l.Text
		return nil
	})
	if err != nil || streams["stdout"] != "13568" || streams["stderr"] != "247" {
		t.Errorf("the log has %q, %v", streams, err)
	}
}

// If the driver is replaced or the collector is killed, an instance loses no line and keeps running.
func TestOutputOutlivesItsReaders(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sh",
		"-c", `n=0; while [ ! -e `+n.shared+`/stop ]; do n=$((n+1)); echo $n; sleep 0.002; done; echo $n > `+n.shared+`/last`)
	n.create(spec)
	for round := range 3 {
		n.killCollectors()
		seen := len(n.logs(spec.ID))
		n.eventually("the log continues", func() bool { return len(n.logs(spec.ID)) > seen })
		if round == 1 {
			n.reopen()
		}
	}
	if err := os.WriteFile(filepath.Join(n.shared, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n.exited(spec.ID)
	for at, line := range n.logs(spec.ID) {
		if line != fmt.Sprint(at+1) {
			t.Fatalf("line %d is %q", at+1, line)
		}
	}
	data, err := os.ReadFile(filepath.Join(n.shared, "last"))
	if last := len(n.logs(spec.ID)); err != nil || strings.TrimSpace(string(data)) != fmt.Sprint(last) {
		t.Errorf("the log has %d lines, the instance wrote %s (%v)", last, data, err)
	}
	n.destroy(spec.ID, 0)
	n.close()
	n.eventually("the collector ends when nothing is left to do", func() bool { return len(n.collectors()) == 0 })
	n.open()
}

// An instance writes more than the size of a pipe while no driver runs, and must not block.
func TestOutputWithoutDriver(t *testing.T) {
	const lines = 400_000 // 2.6 MiB
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", "while [ ! -e "+n.shared+"/go ]; do sleep 0.01; done; seq "+strconv.Itoa(lines)+
		"; touch "+n.shared+"/written; exec sleep 3600")
	n.create(spec)
	n.close()
	n.touch("go")
	n.eventually("everything is written", func() bool { return n.has("written") })
	n.open()
	got := n.logs(spec.ID)
	if len(got) != lines || got[0] != "1" || got[lines-1] != strconv.Itoa(lines) {
		t.Errorf("the log has %d lines from %q to %q, want 1 to %d", len(got), got[0], got[len(got)-1], lines)
	}
}

// With a full disk, lines are lost but the instance is neither blocked nor ended. When space is free again, the log
// continues with a complete line.
func TestOutputOnFullDisk(t *testing.T) {
	state, ok := smallDisk(t)
	if !ok {
		return
	}
	config := `{}`
	if os.Getenv(namespaceEnv) != "" {
		config = `{"user": "root"}` // the only one there
	}
	n := newNodeAt(t, state, config)
	spec := n.spec("/bin/sh", "-c", `await() { while [ ! -e `+n.shared+`/$1 ]; do sleep 0.01; done; }
		echo before; await full; seq 400000; touch `+n.shared+`/written; await room; echo after; exec sleep 3600`)
	n.create(spec)
	n.eventually("the first line is there", func() bool { return slices.Contains(n.logs(spec.ID), "before") })
	fillUp(t, state)
	n.touch("full")
	n.eventually("the instance continues", func() bool { return n.has("written") })
	if err := os.Remove(filepath.Join(state, "ballast")); err != nil {
		t.Fatal(err)
	}
	n.touch("room")
	n.eventually("the last line is there", func() bool { return slices.Contains(n.logs(spec.ID), "after") })
	if got := n.inspect(spec.ID).State; got != sdk.StateRunning {
		t.Errorf("the instance is %s", got)
	}
}

// Instances continue to write after their records were deleted, whether or not the previous collector still runs. Their
// lines are not mixed up. The pipe is found if any process of the instance has it open.
func TestOutputOfLostState(t *testing.T) {
	const lines = 400_000 // 2.6 MiB: more than a pipe takes
	const closeAll = "exec >/dev/null 2>&1 251<&- 252<&-; "
	size := int64(0)
	for line := range lines {
		size += int64(len(strconv.Itoa(line+1)) + 1)
	}
	for _, dies := range []bool{false, true} {
		t.Run(fmt.Sprintf("collector dies %t", dies), func(t *testing.T) {
			n := newNode(t)
			write := "echo first; while [ ! -e " + n.shared + "/go ]; do sleep 0.01; done; seq " + strconv.Itoa(lines) +
				"; exec sleep 3600"
			writers := []sdk.InstanceSpec{
				n.spec("/bin/sh", "-c", write), n.spec("/bin/bash", "-c", "("+write+") & "+closeAll+"wait"),
			}
			silent := n.spec("/bin/bash", "-c", "echo first; "+closeAll+"exec sleep 3600")
			for _, spec := range append(writers, silent) {
				n.create(spec)
				n.eventually("the output is collected", func() bool { return slices.Contains(n.logs(spec.ID), "first") })
			}
			n.lose()
			if dies {
				n.killCollectors()
				n.touch("go")
			}
			n.open()
			n.touch("go")
			for _, spec := range writers {
				n.eventually("the output continues", func() bool { return slices.Contains(n.logs(spec.ID), strconv.Itoa(lines)) })
				n.wantSize(spec.ID, size)
				got := n.logs(spec.ID)
				for at, line := range got[1:] { // the first may be cut
					if want := strconv.Itoa(lines - len(got) + at + 2); line != want {
						t.Fatalf("line %d of the last %d is %.80q, want %s", at+2, len(got), line, want)
					}
				}
			}
			if got := n.inspect(silent.ID).State; got != sdk.StateRunning {
				t.Errorf("an instance without output is %s", got)
			}
		})
	}
}

// wantSize checks how many bytes were written to the log of standard output, including old lines that were removed.
func (n *node) wantSize(id string, size int64) {
	n.Helper()
	info, err := os.Stat(filepath.Join(n.req.StateDir, "instances", id, "log", "stdout"))
	if err != nil || info.Size() != size {
		n.Errorf("the log of %s goes up to %v, %v; want %d", id, info.Size(), err, size)
	}
}

// killCollectors kills the processes that collect the output.
func (n *node) killCollectors() {
	n.Helper()
	for _, pid := range n.collectors() {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && err != syscall.ESRCH {
			n.Fatal(err)
		}
	}
}

// Logs with Follow returns the lines that an instance writes while it stops.
func TestOutputAtTheEnd(t *testing.T) {
	n := newNode(t)
	for range 5 {
		spec := n.spec("/bin/sh",
			"-c", `trap 'echo stopping; echo bye; exit 0' TERM; echo ready; while :; do sleep 0.01; done`)
		n.create(spec)
		var got []string
		ready, done := make(chan struct{}), make(chan error, 1)
		go func() {
			done <- n.driver.Logs(t.Context(), spec.ID, sdk.LogOptions{Follow: true}, func(l sdk.LogLine) error {
				got = append(got, l.Text)
				if l.Text == "ready" {
					close(ready)
				}
				return nil
			})
		}()
		select {
		case <-ready:
		case err := <-done:
			t.Fatal(err)
		}
		n.destroy(spec.ID, patience)
		if err := <-done; err != nil || strings.Join(got, " ") != "ready stopping bye" {
			t.Errorf("the output is %q, %v", got, err)
		}
	}
}

func (n *node) touch(name string) {
	n.Helper()
	if err := os.WriteFile(filepath.Join(n.shared, name), nil, 0o644); err != nil {
		n.Fatal(err)
	}
}

func (n *node) has(name string) bool {
	_, err := os.Stat(filepath.Join(n.shared, name))
	return err == nil
}

// Measures the output of an instance through a pipe, and of the same program to a file.
func BenchmarkOutput(b *testing.B) {
	const size = 100 << 20
	write := fmt.Sprintf("head -c %d /dev/zero | tr '\\0' '\\n'", size)
	b.Run("file", func(b *testing.B) {
		b.SetBytes(size)
		for b.Loop() {
			if err := exec.Command("/bin/sh", "-c", write+" >"+filepath.Join(b.TempDir(), "log")).Run(); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("instance", func(b *testing.B) {
		b.SetBytes(size)
		n := newNode(b)
		for b.Loop() {
			spec := n.spec("/bin/sh", "-c", write)
			n.create(spec)
			n.exited(spec.ID)
		}
	})
}
