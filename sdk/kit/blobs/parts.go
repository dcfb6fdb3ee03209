package blobs

import (
	"encoding/json"
	"io"
	"os"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	maxDocument = 8 << 20 // bytes of an index, a manifest or a config
	maxDepth    = 4       // of indexes and manifests above a config
)

// parts lists the blobs of an image for one platform.
type parts struct {
	// Image is the pinned digest: that of an index, of a manifest, or of the config, which is the classic id.
	Image     digest.Digest    `json:"image"`
	Manifests []digest.Digest  `json:"manifests"` // from Image down, with indexes
	Config    digest.Digest    `json:"config"`
	Layers    []digest.Digest  `json:"layers"`
	Platform  ocispec.Platform `json:"platform"` // as the config states it
}

func readParts(path string) (p parts, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return p, err
	}
	isInvalid := func(d digest.Digest) bool { return !isValid(d) }
	if json.Unmarshal(data, &p) != nil || slices.ContainsFunc(p.blobs(), isInvalid) {
		return p, errDamaged
	}
	return p, nil
}

// blobs returns each digest once, sorted.
func (p *parts) blobs() []digest.Digest {
	all := slices.Concat(p.Manifests, p.Layers, []digest.Digest{p.Config})
	slices.Sort(all)
	return slices.Compact(all)
}

func (p *parts) checkPlatform(want ocispec.Platform) error {
	if p.Platform.Architecture == "" || nameOf(p.Platform) == nameOf(want) {
		return nil
	}
	return refuse("the image is for %s, and this node is %s: build it with --platform %[2]s",
		nameOf(p.Platform), nameOf(want))
}

func nameOf(p ocispec.Platform) string { return p.OS + "/" + p.Architecture }

// document has the fields of an index, a manifest and a config. Archives do not say which of them a digest names.
type document struct {
	ocispec.Platform
	Manifests []ocispec.Descriptor
	Config    struct{ Digest digest.Digest }
	Layers    []ocispec.Descriptor
	RootFS    ocispec.RootFS
}

// provider puts a blob into the stage, or says why it cannot.
type provider func(blob digest.Digest, isManifest bool) error

// walk finds the parts of an image from its digest down. It calls provide for each that the stage lacks.
func (st *stage) walk(image digest.Digest, platform ocispec.Platform, provide provider) (parts, error) {
	need := func(blob digest.Digest, isManifest bool) error {
		switch {
		case !isValid(blob):
			return refuse("the image names %.80q, which is not a SHA-256 digest", blob)
		case st.has(blob):
			return nil
		}
		return provide(blob, isManifest)
	}
	p := parts{Image: image}
	for at := image; len(p.Manifests) <= maxDepth; {
		var doc document
		if err := need(at, p.Config == ""); err != nil {
			return p, err
		}
		if err := st.decode(at, &doc); err != nil {
			return p, err
		}
		if doc.RootFS.Type == "" {
			next, err := p.descend(at, &doc, platform)
			if err != nil {
				return p, err
			}
			at = next
			continue
		}
		if p.Config == "" {
			p.Config, p.Layers = at, doc.RootFS.DiffIDs
		}
		if len(p.Layers) != len(doc.RootFS.DiffIDs) || len(p.Layers) > maxFiles {
			return p, refuse("the image has %d layers, and its config names %d", len(p.Layers), len(doc.RootFS.DiffIDs))
		}
		p.Platform = doc.Platform
		for _, layer := range p.Layers {
			if err := need(layer, false); err != nil {
				return p, err
			}
		}
		return p, nil
	}
	return p, refuse("the image has more than %d nested manifests", maxDepth)
}

// descend adds an index or a manifest, and returns the digest of the document below it.
func (p *parts) descend(at digest.Digest, doc *document, platform ocispec.Platform) (digest.Digest, error) {
	if p.Config != "" || doc.Config.Digest == "" && len(doc.Manifests) == 0 {
		return "", refuse("%s is not an image of a container", p.Image)
	}
	p.Manifests = append(p.Manifests, at)
	if len(doc.Manifests) > 0 {
		return choose(doc.Manifests, platform)
	}
	p.Config = doc.Config.Digest
	for _, layer := range doc.Layers {
		p.Layers = append(p.Layers, layer.Digest)
	}
	return p.Config, nil
}

// choose returns the entry of an index for a platform. It takes the lowest variant, which every processor runs.
func choose(entries []ocispec.Descriptor, want ocispec.Platform) (digest.Digest, error) {
	var best ocispec.Descriptor
	for _, e := range entries {
		switch {
		case e.Platform == nil && best.Digest == "":
			best = e
		case e.Platform == nil, nameOf(*e.Platform) != nameOf(want):
		case best.Platform == nil, e.Platform.Variant < best.Platform.Variant:
			best = e
		}
	}
	if best.Digest == "" {
		return "", refuse("the image is not for %s, the platform of this node: build it with --platform %[1]s", nameOf(want))
	}
	return best.Digest, nil
}

// refuseMissing is the provider for an archive, which must have all blobs.
func refuseMissing(platform ocispec.Platform) provider {
	return func(blob digest.Digest, isManifest bool) error {
		if isManifest {
			return refuse("the archive lacks %s: it is damaged, or for another platform than %s", blob, nameOf(platform))
		}
		return refuse("the archive is damaged or incomplete: it lacks %s", blob)
	}
}

func (st *stage) decode(blob digest.Digest, into any) error {
	file, err := os.Open(st.path(blob))
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	if err := json.NewDecoder(io.LimitReader(file, maxDocument)).Decode(into); err != nil {
		return refuse("a manifest or config of the image is not valid JSON of at most %d MiB: %w", maxDocument>>20, err)
	}
	return nil
}
