package state

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// HasLevel reports whether the cluster can use a level of stored formats.
func HasLevel(r Reader, level int) bool { return CheckLevel(r, "", level) == nil }

// CheckLevel returns an error if the cluster cannot use a level of stored formats yet, because a member cannot read it.
// what names the feature that needs it, as the subject of the message: "the strategy \"rolling\"". A single node
// without a cluster reads all levels.
func CheckLevel(r Reader, what string, level int) error {
	if level <= 1 {
		return nil // all versions read it
	}
	cluster, there := Clusters.Get(r, core.ClusterObject)
	if !there || cluster.Level >= level {
		return nil
	}
	e := core.Errorf(core.CodeUnsupported, "%s needs stored formats of level %d, and the cluster is at level %d",
		what, level, cluster.Level)
	old := membersBelow(r, level)
	if len(old) == 0 {
		return e.WithHint("all members can read it: try again in a moment, when the leader has raised the level")
	}
	return e.WithHint("install the newest instard on %s, then try again", strings.Join(old, ", "))
}

// membersBelow returns the names of the members that cannot read a level yet.
func membersBelow(r Reader, level int) []string {
	var old []string
	for name, m := range Members.All(r) {
		if node, known := Nodes.Get(r, name); m.State != core.MemberRemoved && (!known || node.Level < level) {
			old = append(old, name)
		}
	}
	slices.Sort(old)
	return old
}
