package driverhost_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/platform/driverhost"
)

// runHostProcess is a daemon with only a driver host: it opens the target, prints that, and waits until it is killed.
func runHostProcess() {
	var cfg driverhost.Config
	if err := json.Unmarshal([]byte(os.Args[1]), &cfg); err != nil {
		panic(err)
	}
	cfg.Logger = hclog.NewNullLogger()
	h, err := driverhost.New(cfg)
	if err == nil {
		err = h.Open(context.Background(), good("from the child"))
	}
	fmt.Println("open:", err)
	select {}
}

func TestReattachAfterSIGKILL(t *testing.T) {
	t.Parallel()
	plugins := install(t, "instar-compute-good", "host")
	cfg := config(t, plugins)
	sent := cfg
	sent.Logger = nil // JSON cannot carry it
	data, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	child := exec.Command(filepath.Join(plugins, "host"), string(data))
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 64)
	n, err := out.Read(buf)
	if err != nil || string(buf[:n]) != "open: <nil>\n" {
		t.Fatalf("the child prints %q, %v", buf[:n], err)
	}
	before := pid(t, cfg)
	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = child.Wait() // killed
	kill(t, before, syscall.SIGHUP)
	kill(t, before, syscall.SIGINT)
	kill(t, before, syscall.SIGPIPE)

	h := start(t, cfg)
	open(t, h, good("from the parent"))
	healthy(t, h)
	if after := pid(t, cfg); after != before {
		t.Errorf("process %d was replaced by %d", before, after)
	}
	lines := configurations(t, cfg.StateDir)
	want := fmt.Sprintf("[%d from the child %d from the parent]", before, before)
	if fmt.Sprint(lines) != want {
		t.Errorf("configured %q, want %s", lines, want)
	}
}
