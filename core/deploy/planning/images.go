package planning

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// containerConfig has the attributes of a container that take care of a port or a path of its image.
type containerConfig struct {
	Tmpfs     map[string]string `json:"tmpfs"`
	NodeFiles []string          `json:"node_files"` // PATH[:PATH-IN-CONTAINER][:MODE]
	Publish   []string          `json:"publish"`    // [IP:]PORT:PORT-IN-CONTAINER[/PROTOCOL]
	Networks  []string          `json:"networks"`
}

// WarnOfImage names what the image of a plan declares and its service does not. Only a loss of data is repeated for a
// service without changes.
func WarnOfImage(sp *core.ServicePlan, s *core.Spec) (warnings []string) {
	if sp.Image == nil {
		return nil
	}
	var config containerConfig
	_ = json.Unmarshal(s.Compute.Config, &config) // another driver has other attributes

	alternative := ", or add it to tmpfs"
	if core.IsImplied(core.DriverCompute, s.Compute.Driver, core.CapGuests) {
		alternative = ""
	}
	for _, dir := range sp.Image.Volumes {
		if !config.mounts(s, dir) {
			warnings = append(warnings, fmt.Sprintf("the image has VOLUME %s, and the data there is lost with each "+
				"instance: declare a volume with path = %[1]q", dir)+alternative)
		}
	}
	if sp.Action == core.ActionNone || sp.Action == core.ActionScale {
		return warnings
	}

	canOverlap := s.Rollout.Strategy != core.StrategyRecreate && !s.EveryNode
	if len(config.Publish) > 0 && canOverlap {
		warnings = append(warnings, "a new instance cannot start on a node where another one has the ports of publish: "+
			`set instances to "single" or "every_node"`)
	}

	if sp.Image.Unknown != "" {
		return append(warnings,
			"it is unknown whether the image has a VOLUME or ports that the service lacks: "+sp.Image.Unknown)
	}
	var ports []string
	for _, number := range sp.Image.TCPPorts {
		if !config.opens(s, number) {
			ports = append(ports, strconv.Itoa(number))
		}
	}
	if len(ports) > 0 {
		warnings = append(warnings, fmt.Sprintf("the image has EXPOSE %s, which routes and other nodes cannot reach "+
			"without a port block", english.Some(ports, 5)))
	}
	return warnings
}

// mounts reports whether the service has something at exactly this path. The engine hides a volume above it.
func (c *containerConfig) mounts(s *core.Spec, dir string) bool {
	_, isTemporary := c.Tmpfs[dir]
	isVolume := slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return path.Join("/", v.Path) == dir })
	return isTemporary || isVolume || slices.ContainsFunc(c.NodeFiles, func(entry string) bool {
		return strings.HasSuffix(":"+strings.TrimSuffix(strings.TrimSuffix(entry, ":ro"), ":rw"), ":"+dir)
	})
}

// opens reports whether a TCP port of the container can be reached.
func (c *containerConfig) opens(s *core.Spec, number int) bool {
	isDeclared := slices.ContainsFunc(s.Ports, func(p core.Port) bool { return p.Number == number })
	return isDeclared || slices.Contains(c.Networks, "host") || slices.ContainsFunc(c.Publish, func(entry string) bool {
		return strings.HasSuffix(strings.TrimSuffix(entry, "/tcp"), ":"+strconv.Itoa(number))
	})
}

// CheckMovedVolume refuses a new image for a service with data, if it has a new VOLUME at which the service mounts
// nothing. Its program may look for the data there, and start empty (I11). describe reads the image of a spec.
func CheckMovedVolume(r state.Reader, d *core.Declared, describe func(*core.Spec) core.Image) error {
	svc, _ := state.Services.Get(r, d.Name)
	active, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Active))
	var data []string
	for _, v := range active.Spec.Volumes {
		vol, _ := state.Volumes.Get(r, v.ID(d.Name))
		if hasData := vol.Exists() || !v.StaysOnNode(); hasData && !v.ReadOnly {
			data = append(data, path.Join("/", v.Path))
		}
	}
	isSameImage := active.Spec.Artifact.Digest == d.Spec.Artifact.Digest
	if len(data) == 0 || isSameImage || slices.Contains(d.StartWithout, core.WithoutAny) {
		return nil
	}

	var config containerConfig
	_ = json.Unmarshal(d.Spec.Compute.Config, &config) // another driver has other attributes
	for _, dir := range describe(&d.Spec).Volumes {
		entry := core.WithoutPath + dir
		isIntended := config.mounts(&d.Spec, dir) || slices.Contains(d.StartWithout, entry)
		if isIntended || slices.Contains(describe(&active.Spec).Volumes, dir) {
			continue
		}

		return core.Errorf(core.CodeConflict, "service %q may not find its data: that is in %s, and VOLUME %s of the new "+
			"image would be empty", d.Name, english.And(data), dir).WithObject(core.KindService, d.Name).
			WithHint("if the image has moved its VOLUME, keep the old image, or migrate the data as the image's manual says. "+
				"To start with an empty %s, declare a volume with that path, or add to the service: start_without = [%q]",
				dir, entry)
	}
	return nil
}
