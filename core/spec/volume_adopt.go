package spec

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// adoptions rejects originals that cannot be copied into their volumes.
func (s *serviceChecker) adoptions(d *core.Declared) {
	for _, name := range keysOf(d.Adopt) {
		original, at := d.Adopt[name], []string{"volume", name, "adopt"}
		overlaps := func(v core.VolumeSpec) bool { return core.SourcesOverlap(v.Source, original) }

		switch v, isDeclared := s.spec.Volume(name); {
		case !isDeclared:
			s.fault("Unknown volume", fmt.Sprintf("The service has no volume named %q.", name), at...)
		case v.Source != "":
			s.fault("Conflicting attributes", "adopt copies data into a volume that instar manages, and source uses it in "+
				"its place. Remove one of them.", at...)
		case v.From != "":
			s.fault("Not the owner", fmt.Sprintf("Set adopt in service %q, which owns this volume.", v.From), at...)
		case !isOriginal(original):
			s.fault("Invalid original", fmt.Sprintf("adopt must be the absolute path of a directory on the node (example: "+
				`"/srv/data") or a volume of the container engine (example: "engine:pgdata"), not %q.`, original), at...)
		case slices.ContainsFunc(s.spec.Volumes, overlaps):
			s.fault("Conflicting volumes", fmt.Sprintf("%s overlaps with the source of another volume.", original), at...)
		}
	}
}

func isOriginal(text string) bool {
	if name, isNamed := strings.CutPrefix(text, core.EngineVolume); isNamed {
		return engineVolume.MatchString(name)
	}
	if container, isAnonymous := strings.CutPrefix(text, core.ComposeVolume); isAnonymous {
		project, service, _ := strings.Cut(container, "/")
		return project != "" && service != ""
	}
	return path.IsAbs(text) && path.Clean(text) == text && text != "/"
}
