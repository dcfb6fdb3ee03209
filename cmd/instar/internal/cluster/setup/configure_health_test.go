package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAChangeIsKeptOnlyAfterItHasWorkedForTheHold(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		hold, checkTakes, crashesAt time.Duration
		isKept                      bool
	}{
		{hold: 15 * time.Second, checkTakes: time.Second, crashesAt: never, isKept: true},
		{hold: 15 * time.Second, checkTakes: time.Second, crashesAt: 14 * time.Second},
		{hold: 15 * time.Second, checkTakes: 14 * time.Second, crashesAt: never, isKept: true},
		{hold: 15 * time.Second, checkTakes: 14 * time.Second, crashesAt: 17 * time.Second},
		{hold: 0, checkTakes: 14 * time.Second, crashesAt: time.Second, isKept: true},
	} {
		t.Run(fmt.Sprintf("%v,%v,%v", c.hold, c.checkTakes, c.crashesAt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				start := time.Now()

				// Like checkNode, it reads the health first.
				check := func(context.Context) (string, error) {
					isDown := time.Since(start) >= c.crashesAt
					<-time.After(c.checkTakes)
					if isDown {
						return "", errors.New("the target does not work")
					}
					return "process 1", nil
				}
				if err := holdSteady(ctx, c.hold, check, func(string) {}); (err == nil) != c.isKept {
					t.Errorf("the error after %s is %v", time.Since(start), err)
				}
			})
		})
	}
}

func TestADriverWithoutAProcessIsNotSteady(t *testing.T) {
	data := t.TempDir()
	running := filepath.Join(data, "drivers", "targets", "traffic_proxy_local")
	ended := filepath.Join(data, "drivers", "targets", "compute_acme_local")
	if err := errors.Join(os.MkdirAll(running, 0o700), os.MkdirAll(ended, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(running, "process.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(targets ...string) error {
		args := append([]string{"-ec", processesScript, "sh", data}, targets...)
		output, err := exec.CommandContext(t.Context(), "sh", args...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return checkProcesses(string(output))
	}

	if err := check("traffic_proxy_local"); err != nil {
		t.Errorf("with its process: %v", err)
	}
	if err := check("compute_elsewhere_local"); err != nil {
		t.Errorf("in another data directory: %v", err)
	}
	err := check("compute_acme_local", "traffic_proxy_local")
	if err == nil || !strings.Contains(err.Error(), "compute_acme_local has ended") {
		t.Errorf("without a process, the error is %v", err)
	}
}
