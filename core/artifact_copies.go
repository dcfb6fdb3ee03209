package core

import (
	"fmt"
	"slices"
	"strings"
)

// ImageDriver is the compute driver whose artifacts are images of containers, and which keeps copies of them.
const ImageDriver = "docker"

// NamesImage reports whether the source is the name or id of an image for a bundled driver.
func (a Artifact) NamesImage(c Compute) bool {
	return IsImplied(DriverCompute, c.Driver, CapContainers) && a.IsReference()
}

// IsReference reports whether the source is not a path. For a driver with CapContainers, it then names an image.
func (a Artifact) IsReference() bool { return a.Source != "" && !strings.HasPrefix(a.Source, "/") }

// abbreviate keeps a Replica small: every status asks each member for one.
func abbreviate(d Digest) string {
	return fmt.Sprintf("%.12s", strings.TrimPrefix(string(d), "sha256:"))
}

// SetArtifacts sets the field Artifacts.
func (r *Replica) SetArtifacts(verified []Digest) {
	var words []string
	for _, d := range verified {
		words = append(words, abbreviate(d))
	}
	slices.Sort(words)
	r.Artifacts = strings.Join(words, " ")
}

// NodesWithCopy returns the reachable members that have verified their copy of an artifact.
func (s *ClusterStatus) NodesWithCopy(artifact Digest) (nodes []string) {
	word := abbreviate(artifact)
	for i := range s.Members {
		if m := &s.Members[i]; word != "" && m.Replica != nil && strings.Contains(m.Replica.Artifacts, word) {
			nodes = append(nodes, m.Member.Name)
		}
	}
	return nodes
}
