package hostcheck

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
)

// controllersFile exists with cgroup v2.
const controllersFile = "/sys/fs/cgroup/cgroup.controllers"

func (c *checker) checkCgroups(context.Context) {
	if !c.exists(controllersFile) {
		c.add(Warning, c.kernelArgument("systemd.unified_cgroup_hierarchy=1"),
			"this machine does not use cgroup v2, so limits of instar.slice do not reach processes")
		return
	}
	for _, controller := range []string{"cpu", "memory"} {
		if !slices.Contains(strings.Fields(c.read(controllersFile)), controller) {
			c.add(Warning, c.kernelArgument("cgroup_enable="+controller),
				"the controller %s is missing, so such limits are not enforced", controller)
		}
	}
	c.otherwiseOK("cgroup v2 with cpu and memory")
}

// kernelArgument returns the command that adds an argument for the next boot.
func (c *checker) kernelArgument(argument string) string {
	if c.exists("/etc/debian_version") {
		return `echo 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX ` + argument +
			`"' >> /etc/default/grub && update-grub # then reboot`
	}
	return "grubby --update-kernel=ALL --args=" + argument + " # then reboot"
}

func (c *checker) checkClock(context.Context) {
	const maxError = 16_000_000 // microseconds; the kernel stops counting there
	var clock unix.Timex
	_, err := unix.Adjtimex(&clock) // without modes it only reads
	switch {
	case err != nil:
		c.unchecked("the clock", err)
	case clock.Maxerror < maxError:
		c.add(OK, "", "the clock is synchronised")
	case hasProgram("chronyd") || c.exists("/usr/lib/systemd/systemd-timesyncd"):
		c.add(Warning, "timedatectl set-ntp true",
			"the clock is not synchronised; certificates, tokens and schedules depend on it")
	default:
		c.add(Warning, c.install("systemd-timesyncd", "chrony")+" && timedatectl set-ntp true",
			"nothing synchronises the clock; certificates, tokens and schedules depend on it")
	}
}

// The units of the package.
const (
	daemonUnit    = "instard.service"
	shutdownUnit  = "instar-shutdown.service"
	instancesUnit = "instar.slice"
)

// limits are the properties of a unit that limit its processes.
var limits = []struct {
	property, setting string
	isCopied          bool // each start of instard gives it to the scope of the instances
}{
	{"MemoryMax", "MemoryMax", true},
	{"MemoryHigh", "MemoryHigh", true},
	{"MemorySwapMax", "MemorySwapMax", true},
	{"CPUQuotaPerSecUSec", "CPUQuota", true},
	{"TasksMax", "TasksMax", false},
	{"AllowedCPUs", "AllowedCPUs", false},
}

func (c *checker) checkUnits(ctx context.Context) {
	if !c.exists("/run/systemd/system") {
		c.add(Unchecked, "",
			"systemd does not run, so make sure that instard starts at boot, and that instances stop in order")
		return
	}
	units := map[string]map[string]string{}
	for _, name := range []string{daemonUnit, shutdownUnit, instancesUnit, cgroup.Scope} {
		text, err := c.command(ctx, "systemctl", "show", name)
		if err != nil {
			c.unchecked("the unit "+name, err)
			return
		}
		units[name] = map[string]string{}
		for line := range strings.Lines(text) {
			property, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			units[name][property] = value
		}
	}
	daemon, shutdown := units[daemonUnit], units[shutdownUnit]
	if daemon["LoadState"] == "not-found" {
		c.add(Warning, "", "%s is not installed, so nothing starts instard at boot; install the package of instar",
			daemonUnit)
		return
	}
	if daemon["UnitFileState"] != "enabled" {
		c.add(Warning, "systemctl enable "+daemonUnit, "%s does not start at boot", daemonUnit)
	}
	if daemon["NeedDaemonReload"] == "yes" {
		c.add(Warning, "systemctl daemon-reload", "systemd has not read the changed files of %s", daemonUnit)
	}
	switch {
	case shutdown["LoadState"] == "not-found":
		c.add(Warning, "", "%s is not installed, so a reboot kills the instances; install the package of instar",
			shutdownUnit)
	case daemon["ActiveState"] == "active" && shutdown["ActiveState"] != "active":
		c.add(Warning, "systemctl start "+shutdownUnit, "%s is not active, so a reboot kills the instances", shutdownUnit)
	}
	if c.exists(controllersFile) { // with cgroup v1 they stay in the daemon's unit
		c.checkLimits(daemon, units[instancesUnit], units[cgroup.Scope])
	}
	if _, err := c.command(ctx, "getent", "group", "instar"); err != nil {
		c.add(Warning, "groupadd --system instar", "the group instar is missing, so only root can use the socket")
	}
	c.otherwiseOK("the units are enabled")
}

// checkLimits reports the limits of the daemon's unit that do not reach drivers and instances.
func (c *checker) checkLimits(daemon, slice, scope map[string]string) {
	isSet := func(value string) bool { return value != "" && value != "infinity" }
	for _, limit := range limits {
		value := daemon[limit.property]
		awaitsStart := limit.isCopied && daemon["ActiveState"] != "active"
		if !isSet(value) || isSet(slice[limit.property]) || limit.isCopied && isSet(scope[limit.property]) || awaitsStart {
			continue
		}
		if limit.setting == "CPUQuota" {
			value = percentOfSecond(value)
		}
		c.add(Warning, "systemctl set-property "+instancesUnit+" "+quote(limit.setting+"="+value),
			"%s of %s limits only the daemon: drivers and instances run in %s", limit.setting, daemonUnit, instancesUnit)
	}
}

// percentOfSecond converts a time as systemd prints it, such as "1.500000s", to a quota.
func percentOfSecond(text string) string {
	d, err := time.ParseDuration(strings.NewReplacer(" ", "", "min", "m").Replace(text))
	if err != nil {
		return text
	}
	return strconv.FormatInt(int64(100*d/time.Second), 10) + "%"
}
