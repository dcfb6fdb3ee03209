package compute

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/sdktest"
)

// needLinux are the checks that run a program in the guest. The others boot a disk that halts.
var needLinux = []string{
	"create/exited", "destroy/exited", "destroy/stubborn", "watch/exit", "logs/in-order", "logs/after-restart",
	"logs/callback-error",
	"env/unchanged", "mount/unchanged", "volume/given", "secrets/given", "command/replaces", "limits/env",
	"mount/stays-inside", "secrets/not-kept", "destroy/leaves-no-data", "content/read", "health/command",
	"secrets/instance", "env/standard", "exit/status", "mount/mode", "volume/writable", "volume/read-only",
	"usage/units", "resources/memory",
}

func TestConformance(t *testing.T) {
	needLibvirt(t)
	for _, c := range sdktest.ComputeChecks(newFixture) {
		t.Run(c.Name, func(t *testing.T) {
			// These stop libvirtd, count the files of this process, or have a time limit for libvirtd.
			if !strings.Contains(c.Name, "backend") && !slices.Contains([]string{
				"leaks/process", "watch/create-destroy", "watch/independent", "logs/follow-ends",
			}, c.Name) {
				t.Parallel()
			}
			c.Run(t)
		})
	}
}

func newFixture(t sdktest.T) sdktest.ComputeFixture {
	req, current := newRequest(t, ""), newDriver(t)
	fresh := func(t sdktest.T) sdk.Compute {
		failOn(t, current.Close(context.Background()))
		current = newDriver(t)
		return sdktest.ServeCompute(t, current)
	}
	open := func(t sdktest.T) sdk.Compute {
		d := fresh(t)
		failOn(t, d.Configure(t.Context(), req))
		return d
	}
	f := sdktest.ComputeFixture{
		Driver: open(t), Configure: req, Reopen: open, Unconfigured: fresh, Mounts: true,
		Artifact: sdk.Artifact{Source: bed.halting}, Gone: sdk.Artifact{Source: bed.dir + "/missing.qcow2"},
		Attested: sdk.Artifact{Source: bed.dir + "/signed.raw"},
		Config:   json.RawMessage(`{}`),
		Fails:    json.RawMessage(`{"disk_size": "7EiB"}`), // too large for qcow2
		Ports:    []sdk.Port{{Name: "http"}, {Name: "admin-api"}},
		Tweak:    func(s *sdk.InstanceSpec) { s.Resources.Memory = 160 << 20 },
		Holds:    func(t sdktest.T) []string { return domainsOf(t, req.Cluster) },
		Change: func(t sdktest.T, id string) {
			name := domainName(req.Cluster, id)
			virsh(t, "domif-setlink", name, macOf(name), "down")
		},
		Other: func(t sdktest.T) (sdk.Compute, sdk.ConfigureRequest) {
			req, d := newRequest(t, ""), newDriver(t)
			failOn(t, d.Configure(t.Context(), req))
			return d, req
		},
		Harness: sdktest.Harness{
			Rounds: 1, Patience: patience,
			Stop:  func(t sdktest.T) { failOn(t, control("stop")) },
			Start: func(t sdktest.T) { failOn(t, control("start")) },
			Slow: func(t sdktest.T, delay time.Duration) {
				failOn(t, control(map[bool]string{true: "freeze", false: "thaw"}[delay > 0]))
			},
			Footprint: func(t sdktest.T) int {
				n, err := sdktest.FootprintOf(os.Getpid())
				failOn(t, err)
				return n
			},
		},
	}
	if test, ok := t.(*testing.T); ok && slices.Contains(needLinux, strings.TrimPrefix(test.Name(), "TestConformance/")) {
		f.Driver, f.Artifact.Source = paced{f.Driver.(servedDriver)}, bed.linux
		f.Config, f.Exits = script("exec sleep 3600"), script("exit 3")
		f.Talks = script("for n in 1 2 3 4 5; do echo out $n; done; echo err 1 >/dev/stderr; exec sleep 3600")
		f.Stubborn = script("trap '' TERM; echo stubborn; sleep 3600")
		f.Shell = script(`cd /; eval "$CONFORMANCE"`)
		f.Shows = script(`printf '%s\n' "$CONFORMANCE"; cat /conformance/data.txt; exec sleep 3600`)
	}
	return f
}

// paced delays the calls with which the suite polls. They would take the CPU time that a booting guest needs.
type paced struct{ servedDriver }

type servedDriver interface {
	sdk.Compute
	sdk.ContentReader
	sdk.HealthCommander
}

func (p paced) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	_ = retry.Pause(ctx, pollEvery) // the call fails, too
	return p.servedDriver.Inspect(ctx, id)
}

func (p paced) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	_ = retry.Pause(ctx, pollEvery) // the call fails, too
	return p.servedDriver.Logs(ctx, id, opts, line)
}
