package driverhost_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// alone locks its state until its process ends, like the drivers for processes and containers. The last bytes of its
// binary select its behaviour.
type alone struct{ *sdktest.NoopCompute }

func (d alone) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	if isBuiltWith("refuses") {
		return errors.New("this build does not work")
	}
	file, err := os.OpenFile(filepath.Join(req.StateDir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return errors.Join(sdk.Unavailable(0, "another process has the state"), file.Close())
	}
	held = append(held, file) // the kernel releases the lock at the end of the process
	if isBuiltWith("crashes") {
		time.AfterFunc(50*time.Millisecond, func() { os.Exit(7) })
	}
	return nil
}

var held []*os.File

func isBuiltWith(tail string) bool {
	data, err := os.ReadFile("/proc/self/exe")
	return err == nil && bytes.HasSuffix(data, []byte(tail))
}

func openAlone(t *testing.T) (driverhost.Config, *driverhost.Host, sdk.Compute) {
	t.Helper()
	cfg := config(t, install(t, "instar-compute-alone"))
	h := start(t, cfg)
	open(t, h, driverhost.TargetConfig{Kind: core.DriverCompute, Driver: "alone", Name: "local", Config: []byte("{}")})
	healthy(t, h)
	c, err := h.Compute("alone", "local")
	if err != nil {
		t.Fatal(err)
	}
	return cfg, h, c
}

// upgradeAlone installs another build and accepts it.
func upgradeAlone(t *testing.T, cfg driverhost.Config, tail string) (digest string) {
	t.Helper()
	installAs(t, cfg.PluginDirs[0], "instar-compute-alone", tail)
	locked, err := lock(cfg, "instar-compute-alone")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimPrefix(string(locked), "sha256:")
}

func running(h *driverhost.Host) string { return h.Drivers()[0].SHA256 }

// A driver that locks its state is replaced, and calls during the replacement wait for the new process.
func TestDriverThatHoldsItsStateIsReplaced(t *testing.T) {
	t.Parallel()
	cfg, h, c := openAlone(t)
	ctx, stop := context.WithCancel(t.Context())
	var calls atomic.Int64
	failed := make(chan error, 1)
	go func() {
		defer close(failed)
		for ctx.Err() == nil {
			if _, err := c.List(ctx, "c1"); err != nil && ctx.Err() == nil {
				failed <- err
				return
			}
			calls.Add(1)
		}
	}()
	news := h.Changed()
	want := upgradeAlone(t, cfg, "better")
	for deadline := time.After(time.Minute); running(h) != want; {
		select {
		case <-news:
			if target := h.Targets()[0]; !target.Healthy {
				t.Errorf("unhealthy during the upgrade: %s", target.Reason)
			}
		case <-deadline:
			t.Fatalf("the old driver still runs: %+v", h.Targets())
		}
	}
	before := calls.Load()
	waittest.Until(t, "calls to the new process", func() bool { return calls.Load() > before })
	stop()
	if err := <-failed; err != nil {
		t.Errorf("a call failed during the upgrade: %v", err)
	}
}

// If a new build does not work, the old one continues, although its file was replaced. The status reports that.
func TestOldDriverComesBack(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"refuses", "crashes"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			cfg, h, c := openAlone(t)
			old := running(h)
			upgradeAlone(t, cfg, fault)
			waittest.Until(t, "the old version, healthy, with the reason", func() bool {
				target := h.Targets()[0]
				return target.Healthy && strings.Contains(target.Reason, "old version") && running(h) == old
			})
			if _, err := c.List(t.Context(), "c1"); err != nil {
				t.Errorf("the old driver does not answer: %v", err)
			}
			want := upgradeAlone(t, cfg, "better")
			waittest.Until(t, "the repaired build", func() bool { return running(h) == want && h.Targets()[0].Reason == "" })
		})
	}
}

// A binary that the lock file does not accept does not run, and the status has a hint.
func TestStatusNamesTheBinaryThatIsNotAccepted(t *testing.T) {
	t.Parallel()
	cfg, h, _ := openAlone(t)
	installAs(t, cfg.PluginDirs[0], "instar-compute-alone", "better")
	waittest.Until(t, "a reason", func() bool {
		target := h.Targets()[0]
		return target.Healthy && strings.Contains(target.Reason, "old version") &&
			strings.Contains(target.Reason, "instard lock")
	})
}
