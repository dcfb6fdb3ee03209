package compute

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestGuestThatIgnoresItsSeedFails(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, `, "address_timeout": "1ms"`)
	volume, mount, userData := r.spec, r.spec, r.spec
	volume.Volumes = []sdk.Volume{{Path: "data", Source: t.TempDir()}}
	mount.Mounts = []sdk.Mount{{Path: "etc/key"}}
	userData.Config = json.RawMessage(`{"user_data": "#!/bin/sh"}`)
	for _, spec := range []sdk.InstanceSpec{volume, mount, userData} {
		r.wantRefusal(spec, "has not taken its volumes.*needs cloud-init")
	}
}

// startAsOlderDriver starts a guest with the record of a driver that asked for no reports.
func (r *rig) startAsOlderDriver() *machine {
	r.Helper()
	m, err := r.target().startPaused(r.Context(), r.spec)
	failOn(r, err)
	wantMatch(r.T, string(r.inspect().State), "creating")

	m.record.Reports, m.record.Awaits = false, stageNone
	failOn(r, os.Remove(filepath.Join(m.record.Dir, preparedFile)))
	failOn(r, r.target().call(r.Context(), patience, m.saveRecord))
	wantMatch(r.T, string(r.create().State), "running")
	return m
}

func TestOlderGuestKeepsItsDiskUnlessItHasMounted(t *testing.T) {
	parallel(t)
	for name, tc := range map[string]struct{ mount, unmounted string }{
		// The guest uses its volume, because the driver cannot tell the mount alone from the start of virtiofsd.
		"mounted":     {"mount -t virtiofs volume0 /proc; echo rows >/proc/table;", ""},
		"not mounted": {"", "web-1"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			failOn(t, os.CopyFS(dir, os.DirFS(bed.linux)))
			failOn(t, exec.Command("cp", bed.halting, dir).Run())
			r := newRig(t, dir, "")
			r.spec.Volumes = []sdk.Volume{{Path: "data", Source: t.TempDir()}}
			r.spec.Config = fmt.Appendf(nil, `{"kernel_args": %q}`, `loglevel=0 mitigations=off rdinit=/bin/sh -- -c "`+
				`mkdir /proc; mount -t devtmpfs dev /dev; for m in /modules/*; do insmod $m; done; `+tc.mount+
				`echo rows >/dev/vda; sync; echo written; sleep 3600"`)

			m := r.startAsOlderDriver()
			waittest.Until(t, "the guest has written", func() bool {
				return strings.HasSuffix(lastConsoleLine(m.record.Dir), `written"`)
			})
			if _, err := os.Stat(filepath.Join(r.spec.Volumes[0].Source, "table")); (err == nil) != (tc.unmounted == "") {
				t.Fatalf("the guest's file in the volume: %v", err)
			}
			wantMatch(t, r.health().Attributes[sdk.Unmounted], "^"+tc.unmounted+"$")
			wantMatch(t, strings.Join(r.inspect().Drift.Changes, ";"), "^$")

			failOn(t, r.driver.Destroy(t.Context(), r.spec.ID, 0))
			_, err := r.driver.Prune(t.Context(), nil)
			failOn(t, err)
			r.wantNothing()

			kept := filepath.Join(r.target().config.Storage, "set-aside", r.domain, overlayFile)
			output, _ := exec.Command("qemu-io", "-r", "-c", "read -v 0 4", kept).CombinedOutput()
			if strings.Contains(string(output), "rows") != (tc.unmounted != "") {
				t.Errorf("the disk that was set aside: %s", output)
			}
		})
	}
}

// Two guests share a volume, so that each must be told from the other.
func TestProcessesOfGuestsWithAVolume(t *testing.T) {
	parallel(t)
	volumes := []sdk.Volume{{Path: "data", Source: t.TempDir()}}
	r, other := newRig(t, bed.halting, ""), newRig(t, bed.halting, "")
	r.spec.Volumes, other.spec.Volumes = volumes, volumes
	m := r.startAsOlderDriver()
	other.startAsOlderDriver()

	cgroup := r.inspect().Cgroup
	if cgroup == "" || cgroup == other.inspect().Cgroup {
		t.Fatalf("the control groups are %q and %q", cgroup, other.inspect().Cgroup)
	}
	freeze := func(value string) { failOn(t, os.WriteFile(cgroup+"/cgroup.freeze", []byte(value), 0)) }
	freeze("1")
	used, err := new(poller).sample(t.Context(), r.target())
	health := r.health()
	freeze("0")
	if len(used) != 1 || !health.Healthy {
		t.Errorf("with a frozen guest, the usage is %v, %v, and the health %+v", used, err, health)
	}

	failOn(t, syscall.Kill(new(processTable).of(m).shares[0].pids[0], syscall.SIGKILL))
	waittest.Until(t, "the drift is urgent", func() bool { return r.inspect().Drift.Urgent })
	wantMatch(t, strings.Join(r.inspect().Drift.Changes, ";"), "^the virtiofsd for .* has ended$")
	wantMatch(t, strings.Join(other.inspect().Drift.Changes, ";"), "^$")
}

func TestDomainGroup(t *testing.T) {
	const scope = `/machine.slice/machine-qemu\x2d7\x2dinstar\x2ddb.scope`
	for membership, want := range map[string]string{
		"0::" + scope + "/libvirt/emulator\n":                     scope + " 7",
		"1:cpu:/\n0::/machine/qemu-12-db.libvirt-qemu/emulator\n": "/machine/qemu-12-db.libvirt-qemu 12",
		"6:freezer:/machine/qemu-12-db.libvirt-qemu\n0::/\n":      " 0",
		"0::/system.slice/libvirtd.service\n":                     " 0",
		"0::/user.slice/qemu-7-db.scope\n":                        " 0",
	} {
		if group, id := domainGroup(membership); fmt.Sprintf("%s %d", group, id) != want {
			t.Errorf("%q: got %q and %d, want %q", membership, group, id, want)
		}
	}
}
