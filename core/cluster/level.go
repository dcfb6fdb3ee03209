package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// CheckLevel returns an error if the cluster uses a newer level of stored formats than this instard reads (0:
// core.Level). Such an instard would misread what other members write.
func CheckLevel(r state.Reader, level int, version string) error {
	if level == 0 {
		level = core.Level
	}
	cluster, ok := clusterOf(r)
	if !ok || cluster.Level <= level {
		return nil
	}
	return core.Errorf(core.CodeUnsupported,
		"the cluster is at level %d of stored formats, this instard (%s) reads up to level %d",
		cluster.Level, version, level).
		WithHint("%s", hintForLevel(r, cluster.Level))
}

// hintForLevel names the versions of instard on other nodes that read the formats of a level.
func hintForLevel(r state.Reader, level int) string {
	nodes := map[string][]string{} // nodes by version
	for name, node := range state.Nodes.All(r) {
		if m, ok := state.Members.Get(r, name); ok && m.State != core.MemberRemoved && max(node.Level, 1) >= level {
			nodes[node.Version] = append(nodes[node.Version], name)
		}
	}
	var known []string
	for version, names := range nodes {
		slices.Sort(names)
		known = append(known, fmt.Sprintf("instard %s as on %s", version, strings.Join(names, ", ")))
	}
	slices.Sort(known)
	if len(known) == 0 {
		return fmt.Sprintf("install an instard that reads stored formats of level %d", level)
	}
	return "install " + strings.Join(known, ", or ") + ", or a newer one"
}
