package comeback

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// findLacks returns what a service needs, and neither the node nor the backup has. What only a driver knows, such as a
// missing user, shows when an instance starts.
func (j *Judge) findLacks(service string, spec *core.Spec) (lacks []string) {
	add := func(lack string) {
		if lack != "" && !slices.Contains(lacks, lack) {
			lacks = append(lacks, lack)
		}
	}

	node, _ := state.Nodes.Get(j.View, j.Node)
	targets, lack := findTargets(&node, core.DriverCompute, spec.Compute.Driver, spec.Compute.Target)
	add(lack)
	add(whyUnfit(&node, targets, spec))

	for _, route := range spec.Routes {
		carriers, lack := findTargets(&node, core.DriverTraffic, route.Driver, route.Target)
		add(lack)
		if route.TLS != nil && slices.ContainsFunc(carriers, isLocal) {
			add(j.lackOfFile(route.TLS.Certificate))
			add(j.lackOfFile(route.TLS.Key))
		}
	}
	if len(spec.Calls) > 0 {
		_, lack := findTargets(&node, core.DriverTraffic, core.LinkDriver, "")
		add(lack)
	}

	for _, v := range spec.Volumes {
		if _, isReplaced := state.SuccessorOf(j.View, service, &v); v.Source == "" || isReplaced {
			continue
		}
		if err := j.CheckSources(service, []core.VolumeSpec{v}); err != nil {
			add(err.Error())
		} else if !j.isInBackup(v.Source) {
			add(j.lackOfFile(v.Source))
		}
	}
	return lacks
}

func isLocal(t core.Target) bool { return t.Scope != core.ScopeCluster }

// findTargets returns the usable targets of a driver, or why there is none. name may be empty.
func findTargets(node *core.Node, kind core.DriverKind, driver, name string) (usable []core.Target, lack string) {
	lack = fmt.Sprintf("the configuration of node %s has no block %s %q", node.Name, kind, driver)
	if name != "" {
		lack += fmt.Sprintf(" %q", name)
	}
	lack += "; " + setting.NewTarget(kind, driver, name)

	for _, t := range node.Targets {
		switch {
		case t.Kind != kind || t.Driver != driver || cmp.Or(name, t.Name) != t.Name:
		case t.Healthy || t.IsStarting():
			usable = append(usable, t)
		default:
			lack = fmt.Sprintf("target %s/%s of node %s is not healthy: %s", driver, t.Name, node.Name, t.Reason)
		}
	}
	if len(usable) > 0 {
		return usable, ""
	}
	return nil, lack
}

// whyUnfit returns why none of some targets could run an instance, even without other services; empty: one could.
func whyUnfit(node *core.Node, targets []core.Target, spec *core.Spec) (why string) {
	for _, t := range targets {
		target := place.Target{
			Key: place.Key{Node: node.Name, Driver: t.Driver, Name: t.Name}, Healthy: true, Labels: node.Labels,
			Version: t.Version, Capacity: t.Capacity,
		}
		if violation := target.Violation(spec.Constraints); violation != "" {
			why = fmt.Sprintf("node %s does not meet a constraint: it %s", node.Name, violation)
			continue
		}

		one := place.Request{Count: 1, Driver: t.Driver, Resources: spec.Reserved()}
		_, why = place.NewLedger().Place(one, []place.Target{target})
		if why == "" {
			break
		}
	}
	return why
}

// isInBackup reports whether the restore tries to bring back a source, a part of it, or a directory above it.
func (j *Judge) isInBackup(source string) bool {
	repository, _ := state.BackupRepository(j.View) // without one, nothing is restored
	for id := range repository.RestoredSources {
		service, name, _ := strings.Cut(id, "/")
		if saved, _ := state.SourceVolume(j.View, service, name); core.SourcesOverlap(saved.Source, source) {
			return true
		}
	}
	return false
}

func (j *Judge) lackOfFile(path string) string {
	if _, err := os.Stat(path); filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist) {
		return fmt.Sprintf("node %s has no %s", j.Node, path)
	}
	return ""
}
