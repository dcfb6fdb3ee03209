package spec

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// LoadText is Load for a declaration that a program has generated. Its relative paths start in the directory of name.
func LoadText(name string, text []byte) (*Sources, hcl.Diagnostics) {
	l := loader{sources: &Sources{work: maxWork, files: map[string]*hcl.File{}}}
	dir, err := filepath.Abs(filepath.Dir(name))
	if err != nil {
		return l.sources, readProblem(name, err)
	}
	return l.sources, l.add(source{name: name, dir: dir, data: text})
}

// LoadRepositoryText is LoadText for a declaration that was generated from the files of a repository. Its overlay and
// its functions read from there, with the limits of LoadRepository.
func LoadRepositoryText(repository Repository, name string, text []byte) (*Sources, hcl.Diagnostics) {
	l := loader{sources: &Sources{work: maxRepositoryWork, files: map[string]*hcl.File{}, repository: repository}}
	if len(text) > maxRepositoryBytes {
		return l.sources, problem("Too much to load", fmt.Sprintf("%s has more than %s.", name, sizeText(maxRepositoryBytes)))
	}
	return l.sources, l.add(source{name: name, dir: filepath.Dir(name), data: text})
}

// OverlayOptions limit what an overlay changes.
type OverlayOptions struct {
	// Inactive are services whose blocks are ignored.
	Inactive []string
	// OnlyArtifacts ignores all that does not decide which artifact a service runs, where, and with which
	// driver settings.
	OnlyArtifacts bool
}

// Overlay reads a file that changes the one of LoadText. Blocks with the same type and labels merge, and others are
// added. Attributes replace those with their name; null removes one, or all blocks of that type.
func (s *Sources) Overlay(path string, opts OverlayOptions) hcl.Diagnostics {
	l := loader{seen: map[string]bool{}, sources: s}
	diags := l.loadOverlay(path)
	if !diags.HasErrors() {
		s.order[len(s.order)-1].overlay = &opts
	}
	return diags
}

func (l *loader) loadOverlay(path string) hcl.Diagnostics {
	if l.sources.repository == nil {
		return l.loadFile(path)
	}
	data, err := readFrom(l.sources.repository, path, MaxFileBytes)
	if err != nil {
		return readProblem(path, err)
	}
	return l.add(source{name: path, dir: filepath.Dir(path), data: data})
}

var (
	// listBlocks are the parts of a list, so those of an overlay replace all.
	listBlocks = []string{"constraint", "spread", "step", "redirect", "smoke"}
	// displaced has what cannot stand beside an attribute or a block of the overlay.
	displaced = map[string][]string{
		"volume.adopt":  {"source", "local", "must_exist"},
		"volume.source": {"adopt", "snapshot", "from"},
		"volume.from":   {"source", "adopt", "snapshot", "local", "must_exist"},
		"volume.shared": {"snapshot"},
		"service.scale": {"count"},
		"service.route": {"may_complete"},
		"route.driver":  {"config"},
		"route.host":    {"hosts"},
		"route.hosts":   {"host"},

		"service.instances": {"count"},
		"artifact.source":   {"build"},
		"artifact.checksum": {"build"},

		"build.dockerfile":        {"dockerfile_inline"},
		"build.dockerfile_inline": {"dockerfile"},
	}
)

// applyOverlays merges all overlays into the syntax tree of a file.
func (e *evaluation) applyOverlays(file *hcl.File) {
	for _, src := range e.sources.order {
		if src.overlay == nil {
			continue
		}

		parsed, _ := Parse(src.data, src.name) // Overlay has reported its errors
		base, isBase := file.Body.(*hclsyntax.Body)
		over, isOver := parsed.Body.(*hclsyntax.Body)
		if !isBase || !isOver {
			continue
		}

		over.Blocks = slices.DeleteFunc(over.Blocks, func(b *hclsyntax.Block) bool {
			return !e.prepareOverlay(base, b, src.overlay)
		})
		mergeBody("", base, over)
	}
}

// prepareOverlay reports whether a top-level block of an overlay counts, and removes the parts of it that do not.
func (e *evaluation) prepareOverlay(base *hclsyntax.Body, b *hclsyntax.Block, opts *OverlayOptions) bool {
	if b.Type != "service" || len(b.Labels) != 1 {
		return !opts.OnlyArtifacts || b.Type == "variable" || b.Type == "locals"
	}

	var known []string
	for _, other := range base.Blocks {
		if other.Type == "service" {
			known = append(known, other.Labels...)
		}
	}

	name := b.Labels[0]
	has := func(typ string) bool { return slices.ContainsFunc(b.Body.Blocks, hasType(typ)) }
	switch {
	case slices.Contains(known, name):
	case slices.Contains(opts.Inactive, name):
		return false
	case has("compute") && has("artifact"):
		return !opts.OnlyArtifacts
	default:
		e.addError("Unknown service", fmt.Sprintf("The project has no service %q, only %s.%s Rename or remove this block. "+
			"An additional service needs the blocks artifact and compute.", name, names(known), suggest(name, known)),
			b.DefRange())
		return false
	}

	if opts.OnlyArtifacts {
		b.Body.Attributes = nil
		b.Body.Blocks = slices.DeleteFunc(b.Body.Blocks, func(inner *hclsyntax.Block) bool {
			return !slices.Contains([]string{"artifact", "compute", "constraint"}, inner.Type)
		})
	}
	return true
}

func hasType(typ string) func(*hclsyntax.Block) bool {
	return func(b *hclsyntax.Block) bool { return b.Type == typ }
}

// mergeBody changes the body of a block of a type.
func mergeBody(typ string, base, over *hclsyntax.Body) {
	removeDisplaced(typ, base, over)
	for name, attribute := range over.Attributes {
		if base.Attributes == nil {
			base.Attributes = hclsyntax.Attributes{}
		}

		base.Attributes[name] = attribute
		if isNull(attribute) {
			delete(base.Attributes, name)
			base.Blocks = slices.DeleteFunc(base.Blocks, hasType(name))
		}
	}

	unmerged := slices.Clone(base.Blocks)
	for _, b := range over.Blocks {
		i := slices.IndexFunc(unmerged, func(other *hclsyntax.Block) bool {
			return other.Type == b.Type && slices.Equal(other.Labels, b.Labels)
		})
		if i < 0 || b.Type == "mount" { // its label is a type, not a name
			base.Blocks = append(base.Blocks, b)
			continue
		}

		// Diagnostics about the block show the file that the user can edit.
		merged := unmerged[i]
		mergeBody(b.Type, merged.Body, b.Body)
		merged.TypeRange, merged.LabelRanges, merged.OpenBraceRange = b.TypeRange, b.LabelRanges, b.OpenBraceRange
		merged.CloseBraceRange = b.CloseBraceRange
		unmerged = slices.Delete(unmerged, i, i+1)
	}
}

// removeDisplaced removes from base what the content of over replaces as a whole.
func removeDisplaced(typ string, base, over *hclsyntax.Body) {
	var given []string
	for name, attribute := range over.Attributes {
		if !isNull(attribute) {
			given = append(given, name)
		}
	}
	for _, b := range over.Blocks {
		given = append(given, b.Type)
	}

	for _, name := range given {
		for _, other := range displaced[typ+"."+name] {
			delete(base.Attributes, other)
			base.Blocks = slices.DeleteFunc(base.Blocks, hasType(other))
		}
		if slices.Contains(listBlocks, name) {
			base.Blocks = slices.DeleteFunc(base.Blocks, hasType(name))
		}
	}
}

func isNull(attribute *hclsyntax.Attribute) bool {
	literal, ok := attribute.Expr.(*hclsyntax.LiteralValueExpr)
	return ok && literal.Val.IsNull()
}
