package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
)

// limits has the limits of a control group as settings of systemd, such as MemoryMax=1024. An empty value means no
// limit.
type limits []string

func limitsOf(dir string) limits {
	read := func(file string) string {
		data, _ := os.ReadFile(filepath.Join(dir, file)) // missing without the controller
		if strings.HasPrefix(string(data), "max") {
			return ""
		}
		return strings.TrimSpace(string(data))
	}
	var quota, period int64
	percent := ""
	if _, err := fmt.Sscan(read("cpu.max"), &quota, &period); err == nil && period > 0 {
		percent = fmt.Sprintf("%d%%", (quota*100+period-1)/period)
	}
	return limits{
		"MemoryMax=" + read("memory.max"), "MemoryHigh=" + read("memory.high"),
		"MemorySwapMax=" + read("memory.swap.max"), "CPUQuota=" + percent,
	}
}

// set returns the settings that have a value.
func (l limits) set() []string {
	return slices.DeleteFunc(slices.Clone(l), func(setting string) bool { return strings.HasSuffix(setting, "=") })
}

// copyLimits gives the scope the limits of a service, because an operator may have set them for the instances.
func copyLimits(service string) error {
	want := limitsOf(service)
	if slices.Equal(want, limitsOf(scopeDir)) {
		return nil
	}
	_, err := systemctl(context.Background(), append([]string{"set-property", "--runtime", cgroup.Scope}, want...)...)
	return err
}
