package patch

import (
	"strings"

	"github.com/instarhq/instar/core"
)

// CheckSource returns why a patch can never find a newer version of an artifact, or nil.
func CheckSource(artifact core.Artifact) *core.Error {
	switch origin := artifact.Origin(); {
	case origin.Source == "":
		return core.Errorf(core.CodeUnsupported, "it has no artifact that could be newer")
	case origin.IsUploaded():
		return core.Errorf(core.CodeUnsupported, "its artifact was uploaded, so it has no source of newer ones").
			WithHint("build it again, and apply that")
	case origin.Checksum != "":
		return core.Errorf(core.CodeUnsupported, "its artifact is declared with a checksum, which nothing newer has").
			WithHint("declare another version with its checksum, and apply that")
	}
	return nil
}

// Limits returns sentences about what the patch block of a service asks for in vain. spec may be nil.
func Limits(spec *core.PatchSpec, artifact core.Artifact) []string {
	if spec == nil {
		return nil
	}

	why := "its source names a digest, which nothing newer has"
	isPinned := strings.Contains(artifact.Source, "@sha256:") && spec.Follow == ""
	if lack := CheckSource(artifact); lack != nil {
		why = lack.Message
	} else if !isPinned {
		return nil
	}

	switch {
	case spec.Auto != "" && spec.Derive && artifact.Source != "":
		return []string{"automatic patches can only upgrade the system packages of an image: " + why}
	case spec.Auto != "":
		return []string{"it is NOT patched automatically: " + why + ". Apply each fix yourself"}
	case spec.Updates != "":
		return []string{"it gets NO updates: " + why}
	case spec.Follow != "":
		return []string{"it follows no versions: " + why}
	}
	return nil
}
