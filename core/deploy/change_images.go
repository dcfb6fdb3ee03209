package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Images is an optional part of Drivers.
type Images interface {
	// DescribeImage returns the ports and volumes that a pinned image declares.
	DescribeImage(ctx context.Context, compute core.Compute, pinned core.Artifact) (core.Image, error)
}

// describeImages reads the images of a plan, all at once. One that cannot be read does not refuse the plan.
func describeImages(ctx context.Context, a *attempt) error {
	images, ok := a.engine.drivers.(Images)
	if !ok || !a.onlyPlan {
		return nil
	}

	var group sync.WaitGroup
	known := map[planning.ArtifactKey]*core.Image{}
	a.images = map[string]*core.Image{}
	for i := range a.Set.Services {
		name, s := a.Set.Services[i].Name, &a.Set.Services[i].Spec
		if s.Artifact.Digest == "" || !DriverCan(a.r, s.Compute.Driver, sdk.CapImages) {
			continue
		}

		key := planning.ArtifactKey{Driver: s.Compute.Driver, Target: s.Compute.Target, Artifact: s.Artifact}
		if known[key] == nil {
			image := &core.Image{}
			known[key] = image
			group.Go(func() {
				var err error
				*image, err = images.DescribeImage(ctx, s.Compute, s.Artifact)
				if err != nil {
					*image = core.Image{Unknown: err.Error()}
				}
			})
		}
		a.images[name] = known[key]
	}
	group.Wait()
	return ctx.Err()
}

// containerConfig has the attributes of a container that take care of a port or a path of its image.
type containerConfig struct {
	Tmpfs     map[string]string `json:"tmpfs"`
	NodeFiles []string          `json:"node_files"` // PATH[:PATH-IN-CONTAINER][:MODE]
	Publish   []string          `json:"publish"`    // [IP:]PORT:PORT-IN-CONTAINER[/PROTOCOL]
	Networks  []string          `json:"networks"`
}

// warnOfImage names what the image of a plan declares and its service does not. Only a loss of data is repeated for a
// service without changes.
func warnOfImage(sp *core.ServicePlan, s *core.Spec) (warnings []string) {
	if sp.Image == nil {
		return nil
	}
	var config containerConfig
	_ = json.Unmarshal(s.Compute.Config, &config) // another driver has other attributes

	for _, dir := range sp.Image.Volumes {
		if !config.mounts(s, dir) {
			warnings = append(warnings, fmt.Sprintf("the image has VOLUME %s, and the data there is lost with each "+
				"instance: declare a volume with path = %[1]q, or add it to tmpfs", dir))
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
