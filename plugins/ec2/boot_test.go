package ec2_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
)

func (a *account) file(m ec2test.Machine, name string) string {
	a.Helper()
	data, err := os.ReadFile(filepath.Join(m.Root, name))
	must(a, err)
	return string(data)
}

// needBucket returns a secret, and a config that is too large for user data.
func needBucket() []sdk.Mount {
	large := make([]byte, 100<<10)
	_, _ = rand.Read(large) // never fails
	return []sdk.Mount{{Path: "etc/a $b/`c`", Data: []byte("hunter2"), Secret: true}, {Path: "large", Data: large}}
}

func TestBucket(t *testing.T) {
	a := newAccount(t, nil)
	for n, mount := range needBucket() {
		spec := a.spec(fmt.Sprint("web-", n), shell("echo ready; exec sleep 600"))
		spec.Mounts = []sdk.Mount{mount}
		m := a.create(spec)
		a.awaitLine(spec.ID, "ready")
		if a.file(m, mount.Path) != string(mount.Data) || strings.Contains(a.file(m, "user-script"), "| put") ||
			a.Objects() != 1 {
			t.Errorf("%s has not come through the bucket", mount.Path)
		}
		a.moveLease()
		must(t, a.driver.Destroy(t.Context(), spec.ID, 0))
		if a.Objects() != 0 {
			t.Error("the script is still in the bucket")
		}
	}
}

func TestWithoutBucket(t *testing.T) {
	a := newAccount(t, attributes{"bucket": nil})
	for _, mount := range needBucket() {
		spec := a.spec("web-1", nil)
		spec.Mounts = []sdk.Mount{mount}
		a.refuse(spec, sdk.CodeInvalidConfig, "set bucket")
	}
}

func TestLimitsAndUsage(t *testing.T) {
	a := newAccount(t, nil)
	spec := a.spec("web-1", nil)
	spec.Resources = sdk.Resources{CPU: 1500, Memory: 2 << 30}
	a.refuse(spec, sdk.CodeUnsupported, "instance_types")
	spec.Command = []string{"sh", "-c", "echo port ${port.http} $INSTAR_PORT_HTTP; exec sleep 600"}
	a.refuse(spec, sdk.CodeInvalidConfig, "t3.micro has 1024 MiB")
	spec.Resources.Memory = 1 << 20
	m := a.create(spec)
	a.awaitLine(spec.ID, "port 8000 8000")
	if unit := a.file(m, "systemd-run"); !strings.Contains(unit, "MemoryMax=1048576\n-p\nCPUQuota=150%") {
		t.Errorf("the unit has no limits:\n%s", unit)
	}
	var got []sdk.Usage
	a.wantError(a.driver.Usage(t.Context(), 50*time.Millisecond, func(samples []sdk.Usage) error {
		got = append(got, samples...)
		if len(got) < 2 {
			return nil
		}
		return fmt.Errorf("%.2f cores, %d MiB",
			float64(got[1].CPUNanos-got[0].CPUNanos)/float64(got[1].At.Sub(got[0].At)), got[1].Memory>>20)
	}), sdk.CodeInternal, "0.50 cores, 200 MiB")
}

func TestVolume(t *testing.T) {
	a := newAccount(t, nil)
	workload := shell("echo $INSTAR_INSTANCE >>var/data/log; echo $(cat var/data/log); exec sleep 600")
	workload["volumes"] = attributes{"/var/data": ec2test.Volume}
	a.create(a.spec("web-1", workload))
	a.create(a.spec("web-1", workload))
	a.awaitLine("web-1", "web-1")
	a.refuse(a.spec("web-2", workload), sdk.CodeUnavailable, "recreate")
	must(t, a.driver.Destroy(t.Context(), "web-1", 0))
	a.create(a.spec("web-2", workload))
	a.awaitLine("web-2", "web-1 web-2")
}

func TestUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change the user")
	}
	a := newAccount(t, nil)
	spec := a.spec("web-1", attributes{"user": "nobody", "command": []string{"sh", "-c", "echo $(id -un) $(cat key)"}})
	spec.Mounts = []sdk.Mount{{Path: "key", Data: []byte("hunter2"), Secret: true}}
	a.create(spec)
	a.awaitLine(spec.ID, "nobody hunter2")
}

func TestExitsHaveStatusAndOutput(t *testing.T) {
	a := newAccount(t, nil)
	a.Behave(ec2test.Behavior{Xen: true})
	for id, c := range map[string]struct {
		workload attributes
		status   int
	}{
		"no-such-program": {attributes{"command": []string{"no-such-program"}, "market": "spot"}, 127},
		"no-such-user":    {attributes{"user": "no-such-user"}, 1},
		"no-newline":      {shell("printf no-newline"), 0},
	} {
		_, err := a.driver.Create(t.Context(), a.spec(id, c.workload))
		must(t, err)
		if exit := a.awaitExit(id); exit.Code != c.status {
			t.Errorf("%s: %+v", id, exit)
		}
		a.awaitLine(id, id)
	}
	a.create(a.spec("no-command", nil))
	a.awaitLine("no-command", "Linux version")
}

func TestFollowAFullConsole(t *testing.T) {
	a := newAccount(t, nil)
	a.Behave(ec2test.Behavior{ConsoleBytes: 70})
	m := a.create(a.spec("web-1",
		shell("for n in 1 2 3 4 5 6 7 8; do echo $n; until [ -e $n ]; do sleep 0.05; done; done")))
	a.awaitLine("web-1", "1")
	got := ""
	a.wantError(a.driver.Logs(t.Context(), "web-1", sdk.LogOptions{Follow: true}, func(l sdk.LogLine) error {
		if l.Stream != "stdout" {
			return nil
		}
		got += l.Text
		if l.Text == "8" {
			return fmt.Errorf("[%s]", got)
		}
		return os.WriteFile(filepath.Join(m.Root, l.Text), nil, 0o600)
	}), sdk.CodeInternal, "[12345678]")
}
