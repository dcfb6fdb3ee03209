package sdktest

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/contract"
)

// computeInside has the checks that look at an instance from its inside, with a script for ComputeFixture.Shell.
var computeInside = []computeCheck{
	{"env/standard", "the instance knows its id, service, revision and ports", checkStandardEnv},
	{"env/isolated", "the instance does not inherit the environment of the driver", checkIsolatedEnv},
	{"destroy/children", "I4: Destroy also ends the processes that the program has started", checkChildren},
	{"exit/status", "a program that ends by itself has exactly its exit status", checkExitStatus},
	{"mount/mode", "a mounted file has its permission bits and its whole size", checkMountMode},
	{"volume/writable", "what an instance writes to a volume is in its directory after Destroy", checkWritable},
	{"volume/read-only", "I11: an instance cannot write to a read-only volume", checkReadOnly},
	{"volume/owner", "the user of an instance can write to a volume with Own", checkOwner},
}

// The last line that a script writes, and the commands that keep its instance running until it is stopped.
const (
	endOfScript = "end of script"
	keepRunning = "\ntrap 'exit 0' TERM; sleep 3600 & echo " + endOfScript + "; wait"
)

// scripted returns an instance that runs a script, and then keeps running. The driver replaces placeholders in it.
func (c *computeRun) scripted(script string) sdk.InstanceSpec {
	c.Helper()
	c.needs(c.Shell != nil, "Shell")
	if c.Written == nil {
		c.needsCapability(sdk.CapLogs)
	}

	spec := c.spec()
	spec.Config, spec.Env = c.Shell, map[string]string{"CONFORMANCE": "exec 2>/dev/null\n" + script + keepRunning}
	return spec
}

// awaitScript returns the output of a script, which must have this many lines.
func (c *computeRun) awaitScript(id string, count int) (lines []string) {
	c.Helper()
	eventually(c, c.patience(), "the instance has run the script in its variable CONFORMANCE", func() bool {
		lines = c.written(id)
		return slices.Contains(lines, endOfScript)
	})

	lines = lines[:slices.Index(lines, endOfScript)]
	if len(lines) != count {
		c.Fatalf("the script has written %q, want %d lines", lines, count)
	}
	return lines
}

// createUnlessRefused creates an instance with a restriction. A driver that cannot enforce that may refuse it.
func (c *computeRun) createUnlessRefused(spec sdk.InstanceSpec) (isCreated bool) {
	c.Helper()
	_, err := c.Driver.Create(c.Context(), spec)
	if code := sdk.CodeOf(err); code == sdk.CodeUnsupported || code == sdk.CodeInvalidConfig {
		c.nothingOf(spec.ID)
		return false
	}
	if err != nil {
		c.Fatalf("Create %s: %v", spec.ID, err)
	}
	return true
}

func checkStandardEnv(c *computeRun) {
	spec := c.scripted(`printf '%s\n' "$INSTAR_INSTANCE" "$INSTAR_SERVICE" "$INSTAR_REVISION" ` +
		`"$INSTAR_PORT_MY_FIXED" ${port.my-fixed} "$INSTAR_PORT_CHOSEN" ${port.chosen} "$(uname -n)"`)
	fixed := int(netip.MustParseAddrPort(FreeAddress(c)).Port())
	spec.Revision = 17
	spec.Ports = append(slices.Clone(spec.Ports), sdk.Port{Name: "my-fixed", Number: fixed}, sdk.Port{Name: "chosen"})
	c.create(spec)

	got := c.awaitScript(spec.ID, 8)
	wantField(c, "the variable INSTAR_INSTANCE", got[0], spec.ID)
	wantField(c, "the variable INSTAR_SERVICE", got[1], spec.Service)
	wantField(c, "the variable INSTAR_REVISION", got[2], "17")
	wantField(c, "Port.number in the variable INSTAR_PORT_MY_FIXED", got[3], strconv.Itoa(fixed))
	wantField(c, "Port.number in ${port.my-fixed}", got[4], strconv.Itoa(fixed))
	wantField(c, "the variable INSTAR_PORT_CHOSEN", got[5], got[6])
	if sdk.CheckAddress(net.JoinHostPort(insider, got[6])) != nil {
		c.Errorf("${port.chosen} is %q: choose a port if Port.number is 0", got[6])
	}
	if name := c.running(spec.ID).Hostname; name != "" {
		wantField(c, "Instance.hostname", name, got[7])
	}
}

func checkIsolatedEnv(c *computeRun) {
	spec := c.scripted(`echo "$` + contract.DriverVariable + `"`)
	c.create(spec)
	if c.awaitScript(spec.ID, 1)[0] != "" {
		c.Errorf("the instance has the driver's variable %s: pass on only chosen ones, such as PATH", contract.DriverVariable)
	}
}

func checkChildren(c *computeRun) {
	mark := newID("conformance-child")
	spec := c.scripted(`/bin/sh -c 'trap "" TERM; for n in $(seq 600); do sleep 1; done &' ` + mark)
	c.create(spec)
	c.awaitScript(spec.ID, 0)
	if len(processesWith(mark)) == 0 {
		c.Skipf("not run: this machine does not see the processes of instances")
	}
	c.atEnd(func() {
		for _, pid := range processesWith(mark) {
			if child, err := os.FindProcess(pid); err == nil {
				_ = child.Kill() // it may have just ended
			}
		}
	})

	c.destroy(spec.ID)
	eventually(c, c.patience(), "a child that ignores SIGTERM ends: kill the process group or control group", func() bool {
		return len(processesWith(mark)) == 0
	})
}

// processesWith returns the processes of this machine with a last argument.
func processesWith(argument string) (pids []int) {
	entries, _ := os.ReadDir("/proc") // without it, none are seen
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err == nil && strings.HasSuffix(readOptional("/proc", e.Name(), "cmdline"), "\x00"+argument+"\x00") {
			pids = append(pids, pid)
		}
	}
	return pids
}

func checkExitStatus(c *computeRun) {
	for _, status := range []int{0, 42} {
		spec := c.scripted("exit " + strconv.Itoa(status))
		c.create(spec)

		exit := c.exited(spec.ID).Exit
		wantField(c, "Exit.code", exit.Code, status)
		wantField(c, "Exit.signal", exit.Signal, "")
		wantField(c, "Exit.oom", exit.OOM, false)
		wantField(c, "Exit.interrupted", exit.Interrupted, false)
	}
}

func checkMountMode(c *computeRun) {
	c.needs(c.Mounts, "mounts")
	spec := c.scripted("stat -L -c %a conformance/plain conformance/program; stat -L -c %s conformance/plain")
	large := []byte(strings.Repeat("x", 100_000))
	// Both are readable for all, because a driver that does not know the user of an image has to make them so.
	spec.Mounts = []sdk.Mount{
		{Path: "conformance/plain", Data: large}, {Path: "conformance/program", Data: []byte("y"), Mode: 0o555},
	}
	c.create(spec)

	got := c.awaitScript(spec.ID, 3)
	wantField(c, "the size of a mounted file", got[2], strconv.Itoa(len(large)))
	wantField(c, "the mode of a file without Mount.mode", got[0], "444")
	wantField(c, "the mode of a file with Mount.mode", got[1], "555")
}

// writingVolume returns an instance that prints the file old of its volume, and tries to create the file new there.
// hasWritten waits for that, and destroys the instance.
func (c *computeRun) writingVolume(v sdk.Volume, mode os.FileMode) (spec sdk.InstanceSpec, hasWritten func() bool) {
	c.Helper()
	c.needsCapability(sdk.CapVolumes)
	spec = c.scripted(`echo "$(cat conformance/old)"; (echo new > conformance/new)`)
	v.Path, v.Source = "conformance", c.directory("old", "old")
	if err := os.Chmod(v.Source, mode); err != nil {
		c.Fatalf("%v", err)
	}
	spec.Volumes = []sdk.Volume{v}

	return spec, func() bool {
		wantField(c, "the content of a file below Volume.path", c.awaitScript(spec.ID, 1)[0], "old")
		c.destroy(spec.ID)
		_, err := os.Stat(filepath.Join(v.Source, "new"))
		return err == nil
	}
}

func checkWritable(c *computeRun) {
	spec, hasWritten := c.writingVolume(sdk.Volume{}, 0o777)
	c.create(spec)
	if !hasWritten() {
		c.Errorf("a file that the instance has written is not in Volume.source: mount that directory itself, for writing")
	}
}

func checkReadOnly(c *computeRun) {
	spec, hasWritten := c.writingVolume(sdk.Volume{ReadOnly: true}, 0o777)
	if c.createUnlessRefused(spec) && hasWritten() {
		c.Errorf("the instance has written to a volume with Volume.read_only: mount it read-only, or return Unsupported")
	}
}

func checkOwner(c *computeRun) {
	c.needsCapability(sdk.CapProcesses) // otherwise the image may choose the user
	spec, hasWritten := c.writingVolume(sdk.Volume{Own: true, Managed: true}, 0o755)
	c.create(spec)
	if !hasWritten() {
		c.Errorf("the instance cannot write to a volume with Volume.own: make its user the owner")
	}
}
