package process

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

// checkHosts refuses names that an instance cannot get.
func (t *target) checkHosts(hosts map[string]string) error {
	if len(hosts) > 0 && !t.view.isAvailable() {
		return sdk.InvalidConfig("names", "an instance cannot get its own /etc/hosts, because %s; %s",
			t.view.reason, sdk.InsteadOfNames)
	}
	return sdk.CheckHosts(hosts)
}

// writeHosts writes the instance's own /etc/hosts, if it has names.
func writeHosts(dir string, hosts map[string]string) error {
	if len(hosts) == 0 {
		return nil
	}
	machine, err := os.ReadFile(filepath.Join("/etc", launch.HostsFile))
	if err != nil {
		return fmt.Errorf("names need the hosts file of the node: %w", err)
	}
	return writeEtcFile(dir, launch.HostsFile, hostsText(hosts, string(machine)))
}

// hostsText returns a hosts file with the given names, and with the other names of the machine's file. A resolver
// returns all addresses of a name, so it is not enough to put the given ones first.
func hostsText(hosts map[string]string, machine string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		fmt.Fprintln(&text, hosts[name], name)
	}
	for line := range strings.Lines(machine) {
		entry, _, _ := strings.Cut(line, "#")
		fields := slices.DeleteFunc(strings.Fields(entry), func(name string) bool {
			return hosts[strings.ToLower(strings.TrimSuffix(name, "."))] != ""
		})
		if len(fields) > 1 {
			fmt.Fprintln(&text, strings.Join(fields, " "))
		}
	}
	return text.String()
}
