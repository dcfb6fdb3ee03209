package core

// IsDerived reports whether a patch has made the artifact, by upgrading packages of its parent.
func (a Artifact) IsDerived() bool { return a.Parent != "" }

// Origin returns the artifact as it came from its source: the parent of a derived one, otherwise itself.
func (a Artifact) Origin() Artifact {
	if !a.IsDerived() {
		return a
	}
	return Artifact{Source: a.Source, Digest: a.Parent}
}
