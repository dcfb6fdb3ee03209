package compute

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// process is a process of the node.
type process struct {
	pid  int
	args []string
}

// processTable finds the processes of machines. libvirt's API does not tell them, and its pid files are wrong for the
// driver if libvirtd runs in a container. The table reads /proc once, when it is first needed.
type processTable struct{ all []process }

func (t *processTable) find(matches func(arg string) bool) (found []process) {
	if t.all == nil {
		for _, pid := range listNumbers("/proc") {
			t.all = append(t.all, process{pid, strings.Split(readProc(pid, "cmdline"), "\x00")})
		}
	}

	for _, p := range t.all {
		if slices.ContainsFunc(p.args, matches) {
			found = append(found, p)
		}
	}
	return found
}

// readProc returns a file of a process, or "" if the process has ended.
func readProc(pid int, name string) string {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return string(data)
}

func (t *processTable) findQEMU(domain string) (pids []int) {
	for _, p := range t.find(func(arg string) bool { return strings.HasPrefix(arg, "guest="+domain+",") }) {
		pids = append(pids, p.pid)
	}
	return pids
}

// findQEMU returns the processes that have the name of a domain in their arguments.
func findQEMU(domain string) []int { return new(processTable).findQEMU(domain) }

// findVirtiofsd returns the processes that serve a directory to any guest. Only newer versions get it as an argument of
// its own.
func (t *processTable) findVirtiofsd(dir string) []process {
	option := "source=" + strings.ReplaceAll(dir, ",", ",,") + ","
	found := t.find(func(arg string) bool { return arg == dir || strings.HasPrefix(arg+",", option) })
	return slices.DeleteFunc(found, func(p process) bool { return !strings.Contains(p.args[0], "virtiofsd") })
}

// machineProcesses is empty for a machine without volumes, and for one whose processes the driver cannot see.
type machineProcesses struct {
	cgroup string // the directory of the control group, if it has QEMU and every virtiofsd
	shares []share
}

// share is a volume with the processes of its virtiofsd.
type share struct {
	dir  string
	pids []int
}

// of returns the processes of a running machine.
func (t *processTable) of(m *machine) (found machineProcesses) {
	if len(m.definition.Devices.Filesystems) == 0 {
		return found
	}
	qemu := t.findQEMU(m.domain.Name)
	if len(qemu) == 0 {
		return found
	}

	// Any user can give a process the arguments of QEMU, but not the control group of the domain.
	var own string
	for _, pid := range qemu {
		if group, id := domainGroup(readProc(pid, "cgroup")); group != "" && id == int(m.domain.ID) {
			own = group
		}
	}
	if root := cgroupRoot(); own != "" && root != "" {
		found.cgroup = filepath.Join(root, own)
	}

	for _, shared := range m.definition.Devices.Filesystems {
		if shared.Source == nil || shared.Source.Mount == nil {
			continue
		}
		byGroup := map[string][]int{}
		for _, p := range t.findVirtiofsd(shared.Source.Mount.Dir) {
			group, _ := domainGroup(readProc(p.pid, "cgroup"))
			byGroup[group] = append(byGroup[group], p.pid)
		}

		pids := byGroup[own]
		if outside := byGroup[""]; len(pids) == 0 && len(outside) > 0 {
			pids, found.cgroup = outside, "" // it would go on writing during a freeze
		}
		found.shares = append(found.shares, share{shared.Source.Mount.Dir, pids})
	}
	return found
}

// unserved returns the volumes whose virtiofsd has ended. Each access of the guest to them hangs.
func (p machineProcesses) unserved() (dirs []string) {
	for _, s := range p.shares {
		if len(s.pids) == 0 {
			dirs = append(dirs, s.dir)
		}
	}
	return dirs
}

// domainGroupLine matches the group of cgroup v2 that libvirt or systemd has made for a domain, and the domain's
// number. The freezer of cgroup v1 is of no use, because it lacks virtiofsd.
var domainGroupLine = regexp.MustCompile(
	`(?m)^0::(/machine(?:\.slice)?/(?:machine-)?qemu(?:-|\\x2d)(\d+)(?:-|\\x2d)[^/\n]*)`)

// domainGroup reads /proc/PID/cgroup. The group is empty if the process belongs to no domain.
func domainGroup(membership string) (group string, id int) {
	match := domainGroupLine.FindStringSubmatch(membership)
	if match == nil {
		return "", 0
	}
	id, _ = strconv.Atoi(match[2]) // it has only digits
	return match[1], id
}

// cgroupRoot returns where cgroup v2 is mounted, or "".
func cgroupRoot() string {
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(dir + "/cgroup.controllers"); err == nil {
			return dir
		}
	}
	return ""
}
