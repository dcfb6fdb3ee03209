package core

import (
	"regexp"
	"slices"
)

// Build says how the client builds the image that Artifact.Source names. It is never sent.
type Build struct {
	Context    string // a directory, or a URL that the engine fetches
	Dockerfile string // relative to Context; empty: the default
	Inline     string // the text of a Dockerfile, instead of a file
	Target     string
	Args       map[string]string
	Secrets    []BuildSecret
}

// BuildSecret is what `RUN --mount=type=secret,id=ID` reads. It has a File or an Env.
type BuildSecret struct {
	ID   string
	File string
	Env  string // the name of a variable of the client
}

// Built is what a client has built an image from, as that client says.
type Built struct {
	Commit      string `json:"commit,omitempty"`      // of Git; empty: the context is in no repository
	Uncommitted bool   `json:"uncommitted,omitempty"` // the context had changes that the commit lacks
	// Inputs is a digest of the files, the settings and the base images of the build; empty: unknown.
	Inputs Digest `json:"inputs,omitempty"`
	// Bases needs LevelLasting; nil: they are not recorded.
	Bases *BaseImages `json:"bases,omitempty"`
}

// BaseImages are the images that a build begins with, copies from, or mounts.
type BaseImages []BaseImage

// BaseImage is an image that a build has read.
type BaseImage struct {
	Name         string `json:"name"`
	Architecture string `json:"architecture,omitempty"`
	// Digest covers its unpacked layers and its settings, so all engines agree on it. For an image that the same command
	// has built, it is the Inputs of that build. Empty: unknown.
	Digest Digest `json:"digest,omitempty"`
}

// BaseImages returns the recorded base images. b may be nil.
func (b *Built) BaseImages() BaseImages {
	if b == nil || b.Bases == nil {
		return nil
	}
	return *b.Bases
}

var (
	commitRE = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})?$`)
	inputsRE = regexp.MustCompile(`^(sha256:[0-9a-f]{64})?$`)
)

// IsValid reports whether the commit and the digests are hashes, and the list of base images is bounded.
func (b *Built) IsValid() bool {
	const mostBases, longestName = 256, 1024
	isInvalid := func(base BaseImage) bool {
		return len(base.Name)+len(base.Architecture) > longestName || !inputsRE.MatchString(string(base.Digest))
	}
	if bases := b.BaseImages(); len(bases) > mostBases || slices.ContainsFunc(bases, isInvalid) {
		return false
	}
	return commitRE.MatchString(b.Commit) && inputsRE.MatchString(string(b.Inputs))
}

// Text describes the source: "commit 4f2a91c with uncommitted changes".
func (b *Built) Text() string {
	if b.Commit == "" {
		return "files without a known Git commit"
	}

	text := "commit " + b.Commit[:min(len(b.Commit), 7)]
	if b.Uncommitted {
		text += " with uncommitted changes"
	}
	return text
}
