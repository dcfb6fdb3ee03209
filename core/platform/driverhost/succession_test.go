package driverhost_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/serve"
)

func init() {
	programs["instar-traffic-plane"] = func() {
		serve.Run(dataPlane{&sdktest.NoopTraffic{Name: "plane", Routes: &sdktest.NoopRoutes{}}})
	}
}

// dataPlane is a traffic driver that the test controls with files beside its binary:
//
//	late-PID  this process misses the deadline of Describe
//	refuse    a new process does not take over from a running one
//	serving   has the process that serves
//	gap       exists if a process has found its predecessor ended
type dataPlane struct{ *sdktest.NoopTraffic }

func beside(name string) string { return filepath.Join(filepath.Dir(os.Args[0]), name) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (d dataPlane) Describe(ctx context.Context) (sdk.Description, error) {
	if exists(beside(fmt.Sprint("late-", os.Getpid()))) {
		return sdk.Description{}, context.DeadlineExceeded
	}
	return d.NoopTraffic.Describe(ctx)
}

func (dataPlane) Configure(context.Context, sdk.ConfigureRequest) error {
	var old int
	if durable.ReadJSON(beside("serving"), &old) == nil && old != os.Getpid() {
		if gone(old) {
			_ = os.WriteFile(beside("gap"), nil, 0o600)
		} else if exists(beside("refuse")) {
			return sdk.Unavailable(0, "process %d does not hand over", old)
		}
	}
	return durable.WriteJSON(beside("serving"), os.Getpid())
}

var planeTarget = driverhost.TargetConfig{Kind: core.DriverTraffic, Driver: "plane", Name: "local"}

// lateDataPlane leaves a process that serves, and misses the first deadline of the next daemon. It creates the files.
func lateDataPlane(t *testing.T, files ...string) (cfg driverhost.Config, old int, serving func() int) {
	t.Helper()
	dir := install(t, "instar-traffic-plane")
	cfg = config(t, dir)
	h := start(t, cfg)
	open(t, h, planeTarget)
	serving = func() (pid int) {
		if err := durable.ReadJSON(filepath.Join(dir, "serving"), &pid); err != nil {
			t.Fatal(err)
		}
		return pid
	}
	old = serving()
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(files, "late-"+strconv.Itoa(old)) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cfg, old, serving
}

func TestI9LateDataPlaneEndsAfterItsSuccessorServes(t *testing.T) {
	t.Parallel()
	cfg, old, serving := lateDataPlane(t)
	open(t, start(t, cfg), planeTarget)
	waittest.Until(t, "the end of the old process", func() bool { return gone(old) })
	if exists(filepath.Join(cfg.PluginDirs[0], "gap")) || gone(serving()) {
		t.Error("the old process has ended before a new one served")
	}
}

func TestI9LateDataPlaneStaysWithoutASuccessor(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"refuse", "no binary"} {
		cfg, old, serving := lateDataPlane(t, reason)
		dir := cfg.PluginDirs[0]
		if reason == "no binary" {
			if err := os.Remove(filepath.Join(dir, "instar-traffic-plane")); err != nil {
				t.Fatal(err)
			}
		}
		h := start(t, cfg)
		if err := h.Open(t.Context(), planeTarget); err == nil || gone(old) {
			t.Fatalf("%s: open: %v; the old process has ended: %t", reason, err, gone(old))
		}
		if err := os.Remove(filepath.Join(dir, "late-"+strconv.Itoa(old))); err != nil {
			t.Fatal(err)
		}
		healthy(t, h)
		if serving() != old || gone(old) {
			t.Errorf("%s: process %d serves, want %d", reason, serving(), old)
		}
	}
}

// A process that neither answers nor hands over must not keep its listeners for ever.
func TestHungDataPlaneIsReplaced(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	cfg, old, serving := lateDataPlane(t, "refuse")
	h := start(t, cfg.Impatient())
	if err := h.Open(t.Context(), planeTarget); err == nil {
		t.Error("open: no error while the old process does not hand over")
	}
	healthy(t, h)
	if serving() == old || !gone(old) {
		t.Errorf("process %d serves; the old one has ended: %t", serving(), gone(old))
	}

	killed := serving()
	kill(t, killed, syscall.SIGKILL)
	waittest.Until(t, "another process", func() bool { return serving() != killed })
}
