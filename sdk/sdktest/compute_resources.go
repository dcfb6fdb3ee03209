package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

var computeResources = []computeCheck{
	{"resources/memory", "a limit of memory is enforced, or refused", checkMemoryLimit},
	{"resources/cpu", "a limit of CPU is enforced, or refused", checkCPULimit},
	{"freeze/cgroup", "the control group of an instance can be frozen, and has no other instance", checkCgroup},
	{"usage/interval", "Usage waits for its interval between two reports", checkUsageInterval},
	{"usage/units", "CPU time is in nanoseconds, and memory in bytes", checkUsageUnits},
}

func checkMemoryLimit(c *computeRun) {
	c.needsFeature(sdk.UnlimitedMemory)

	// The script doubles a text until it has at least four times the limit, and ends with 42 if it survives that.
	spec := c.scripted(`(x=x; for n in $(seq $ROUNDS); do x=$x$x; done) && exit 42; exit 1`)
	spec.Resources.Memory = cmp.Or(spec.Resources.Memory, 16<<20)
	spec.Env["ROUNDS"] = plain(bits.Len64(uint64(4*spec.Resources.Memory - 1)))

	if c.createUnlessRefused(spec) && c.exited(spec.ID).Exit.Code == 42 {
		c.Errorf("the instance has used four times its Resources.memory: enforce the limit, or return Unsupported")
	}
}

// checkCPULimit asks the kernel, because a busy machine would hide a missing limit from a measurement.
func checkCPULimit(c *computeRun) {
	c.needsCapability(sdk.CapFreeze)
	if !c.declares(sdk.CapContainers) {
		c.needsCapability(sdk.CapProcesses) // a virtual machine is limited by its number of processors
	}
	c.needsFeature(sdk.UnlimitedCPU)
	spec := c.spec()
	spec.Resources.CPU = 750
	if !c.createUnlessRefused(spec) {
		return
	}

	_, pids := c.cgroupOf(spec.ID)
	if !slices.ContainsFunc(pids, func(pid string) bool { return slices.Contains(cpuQuotas(pid), spec.Resources.CPU) }) {
		c.Errorf("no control group of the instance has Resources.cpu as its quota: set it, or return Unsupported")
	}
}

// cpuQuotas returns the limits of the control groups above a process, in thousandths of a core.
func cpuQuotas(pid string) (quotas []int64) {
	for line := range strings.Lines(readOptional("/proc", pid, "cgroup")) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		for ; len(group) > 1; group = filepath.Dir(group) {
			dir := filepath.Join("/sys/fs/cgroup", controllers, group)
			ofVersion1 := readOptional(dir, "cpu.cfs_quota_us") + readOptional(dir, "cpu.cfs_period_us")

			var quota, period int64
			if _, err := fmt.Sscan(readOptional(dir, "cpu.max")+ofVersion1, &quota, &period); err == nil {
				quotas = append(quotas, quota*1000/period)
			}
		}
	}
	return quotas
}

// readOptional returns the content of a file of the kernel, or nothing.
func readOptional(path ...string) string {
	data, _ := os.ReadFile(filepath.Join(path...))
	return string(data)
}

// cgroupOf returns the control group of an instance, and the processes in it and below it.
func (c *computeRun) cgroupOf(id string) (dir string, pids []string) {
	c.Helper()
	dir = c.running(id).Cgroup
	if dir == "" {
		c.Skipf("not run: the target reports no control groups")
	}

	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Base(path) == "cgroup.procs" {
			pids = append(pids, strings.Fields(readOptional(path))...)
		}
		return err
	})
	if err != nil || len(pids) == 0 {
		c.Fatalf("Instance.cgroup is %s, want a control group with the processes of the instance: %v", dir, err)
	}
	return dir, pids
}

func checkCgroup(c *computeRun) {
	c.needsCapability(sdk.CapFreeze)
	one, two := c.create(c.spec()), c.create(c.spec())
	dir, own := c.cgroupOf(one.ID)
	_, others := c.cgroupOf(two.ID)

	if readOptional(dir, "cgroup.freeze")+readOptional(dir, "freezer.state") == "" {
		c.Errorf("Instance.cgroup is %s, want a group of cgroup v2, or of the freezer of cgroup v1", dir)
	}
	if slices.Contains(own, others[0]) {
		c.Errorf("Instance.cgroup is %s, which also has another instance: give each one a group of its own", dir)
	}
}

func checkUsageInterval(c *computeRun) {
	c.needsCapability(sdk.CapUsage)
	ctx, cancel := context.WithTimeout(c.Context(), c.aWhile()*3/4)
	defer cancel()

	reports := 0
	_ = c.Driver.Usage(ctx, time.Hour, func([]sdk.Usage) error { // other checks judge its errors
		reports++
		return nil
	})
	if reports > 1 {
		c.Errorf("Usage has reported %d times, although UsageRequest.interval is an hour", reports)
	}
}

func checkUsageUnits(c *computeRun) {
	c.needsCapability(sdk.CapUsage)
	spec := c.scripted("trap 'exit 0' TERM; while :; do :; done")
	c.create(spec)

	var last sdk.Usage
	enough := errors.New("enough")
	err := within(c, c.patience(), "Usage", func(ctx context.Context) error {
		return c.Driver.Usage(ctx, 100*time.Millisecond, func(list []sdk.Usage) error {
			if at := slices.IndexFunc(list, func(u sdk.Usage) bool { return u.ID == spec.ID }); at >= 0 {
				last = list[at]
			}
			if time.Duration(last.CPUNanos) > 100*time.Millisecond {
				return enough
			}
			return nil
		})
	})

	if !errors.Is(err, enough) {
		c.Errorf("UsageSample.cpu_nanos of a busy instance stays at %d, want nanoseconds since its start: %v",
			last.CPUNanos, err)
	}
	if last.Memory != 0 && last.Memory < 16<<10 {
		c.Errorf("UsageSample.memory is %d, want bytes", last.Memory)
	}
}
