package settings

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

const hidden = nodesettings.Masked

// Mask keeps credentials out of plans, errors and the directory, by the rule of the audit log. It has the drivers of
// the cluster. All attributes of other drivers count as credentials.
type Mask []core.Driver

// show returns a value for people, and whether it hides something.
func (m Mask) show(s *Setting) (text string, isSecret bool) {
	switch {
	case s == nil:
		return "", false
	case s.fromEnv:
		return hidden, true
	case s.list != nil:
		return m.showList(s)
	case s.Value == cty.NilVal:
		return "{}", false
	}

	text = s.published().Show(m)
	return text, strings.Contains(text, hidden)
}

// published returns an attribute as the audit log gets it.
func (s *Setting) published() nodesettings.Value {
	value := nodesettings.Value{Name: s.Name}
	value.JSON, _ = ctyjson.SimpleJSONValue{Value: s.Value}.MarshalJSON() // without it, the value is masked
	if target := s.Target(); target != "" {
		value.Driver = path.Dir(target)
	}
	if s.fromEnv {
		value.Name = "env"
	}
	return value
}

func (s *Setting) usesVariable() bool {
	return s.fromEnv || slices.ContainsFunc(slices.Concat(s.list...), func(part Setting) bool { return part.fromEnv })
}

func (m Mask) showList(s *Setting) (text string, isSecret bool) {
	var words []string
	for _, part := range slices.Concat(s.list...) {
		if part.Name == "" {
			words = append(words, part.Blocks[0]+":")
			continue
		}
		value, hides := m.show(&part)
		words, isSecret = append(words, part.Name+"="+value), isSecret || hides
	}
	return strings.Join(words, " "), isSecret
}

// Show returns changes for a plan.
func (m Mask) Show(changes []Change) []core.Diff {
	diffs := []core.Diff{}
	for _, c := range changes {
		d := core.Diff{Path: c.Setting().Path()}
		d.Old, _ = m.show(c.Before)
		d.New, _ = m.show(c.After)
		if c.Before != nil && c.After != nil && c.After.usesVariable() {
			d.Old = hidden
		}
		diffs = append(diffs, d)
	}
	return diffs
}

// AddsCredential reports whether a file gets a new value that may be a credential.
func (m Mask) AddsCredential(changes []Change) bool {
	return slices.ContainsFunc(changes, func(c Change) bool {
		_, isSecret := m.show(c.After)
		return isSecret
	})
}

// Scrub removes the credentials of some settings from a message.
func (m Mask) Scrub(message string, all Settings) string {
	values := nodesettings.Values{}
	for i, s := range all {
		message = m.Scrub(message, slices.Concat(s.list...))
		if s.Value != cty.NilVal {
			values[strconv.Itoa(i)] = s.published()
		}
	}
	return values.Scrubber(m).Replace(message)
}
