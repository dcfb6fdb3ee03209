// Package settings turns a directory of files into the configuration of each node, and configurations into such a
// directory. It knows no machine, and leaves the meaning of attributes to instard.
package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

// Words of the directory that instard does not know.
const (
	onMachine  = "on_machine" // as a value: the one that the machine has
	removeName = "_remove"    // as an attribute: removes the block of an earlier file
)

// Place is a line of a file, or a flag with the line 0.
type Place struct {
	File string
	Line int
}

func (p Place) String() string { return strings.TrimSuffix(fmt.Sprintf("%s:%d", p.File, p.Line), ":0") }

// Errorf returns an error that begins with the place.
func (p Place) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", p, fmt.Errorf(format, args...))
}

// Setting is an attribute, the head of a block, or a list of blocks whose order matters.
type Setting struct {
	Place
	Blocks []string  // the heads of the blocks around it, such as `compute "process" "local"`
	Name   string    // empty: it is the last of Blocks itself
	Value  cty.Value // of an attribute

	text     string     // of Value, in one spelling
	list     []Settings // one for each block
	fromEnv  bool       // or from a file; so it counts as a credential
	source   string     // the expression of a value that is fromEnv
	from, to int        // the bytes of the value in its file
}

// Settings is a file. The head of a block stands before its content.
type Settings []Setting

// key identifies a setting. That of a block is a prefix of those of its content.
func (s *Setting) key() string { return strings.Join(append(slices.Clone(s.Blocks), s.Name), "\n") }

// Path names the setting for people: compute.process.local.allowed_users.
func (s *Setting) Path() string {
	return strings.TrimSuffix(strings.NewReplacer("\n", ".", ` "`, ".", `"`, "").Replace(s.key()), ".")
}

// head returns the type and the labels of the outermost block.
func (s *Setting) head() []string {
	if len(s.Blocks) == 0 {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(s.Blocks[0], `"`, ""))
}

// Target returns KIND/DRIVER/NAME if the setting belongs to a target.
func (s *Setting) Target() string {
	if head := s.head(); len(head) == 3 && head[0] != "driver" {
		return strings.Join(head, "/")
	}
	return ""
}

// Strings returns the strings in the value.
func (s *Setting) Strings() (all []string) {
	if s.Value == cty.NilVal {
		return nil
	}

	_ = cty.Walk(s.Value, func(_ cty.Path, v cty.Value) (bool, error) { // the function returns no error
		if v.Type() == cty.String && !v.IsNull() {
			all = append(all, v.AsString())
		}
		return true, nil
	})
	return all
}

func (all Settings) find(key string) *Setting {
	for i := range all {
		if all[i].key() == key {
			return &all[i]
		}
	}
	return nil
}

// has reports whether a setting is there with the same value.
func (all Settings) has(s *Setting) bool {
	found := all.find(s.key())
	return found != nil && found.text == s.text
}

// Targets returns KIND/DRIVER/NAME of each target.
func (all Settings) Targets() (ids []string) {
	for _, s := range all {
		if s.Name == "" && s.Target() != "" {
			ids = append(ids, s.Target())
		}
	}
	return ids
}

// overlay returns the settings as a later file changes them.
func (all Settings) overlay(later Settings) Settings {
	out := slices.Clone(all)
	for _, s := range later {
		switch earlier := out.find(s.key()); {
		case s.Name == removeName:
			block := strings.TrimSuffix(s.key(), removeName)
			out = slices.DeleteFunc(out, func(o Setting) bool { return strings.HasPrefix(o.key(), block) })
		case s.text == "null":
			out = slices.DeleteFunc(out, func(o Setting) bool { return o.key() == s.key() })
		case earlier != nil:
			*earlier = s
		default:
			out = append(out, s)
		}
	}
	return out
}

// Change is a difference between two files. Before or After is nil if that file lacks the setting.
type Change struct{ Before, After *Setting }

// Setting returns the new setting, or else the removed one.
func (c Change) Setting() *Setting { return cmp.Or(c.After, c.Before) }

// Compare returns the differences. Order, comments and spelling make none.
func Compare(before, after Settings) (changes []Change) {
	for i := range after {
		if !before.has(&after[i]) {
			changes = append(changes, Change{before.find(after[i].key()), &after[i]})
		}
	}
	for i := range before {
		if after.find(before[i].key()) == nil {
			changes = append(changes, Change{Before: &before[i]})
		}
	}
	return changes
}

// BlameIn returns the change at or below a path that a message is most probably about.
func BlameIn(changes []Change, path, message string) (best Change, isFound bool) {
	most := -1
	for _, c := range changes {
		s := c.Setting()
		if !strings.HasPrefix(s.Path()+".", path+".") {
			continue
		}

		score := 0
		if strings.Contains(message, s.Name) {
			score = len(s.Name)
		}
		if score > most {
			best, most = c, score
		}
	}
	return best, most >= 0
}

// Blame returns the new setting that a message without a line is most probably about, or nil.
func Blame(changes []Change, message string) (best *Setting) {
	most := 0
	for _, c := range changes {
		if c.After == nil {
			continue
		}

		score := 0
		for _, word := range slices.Concat(c.After.head(), []string{c.After.Name}, c.After.Strings()) {
			if strings.Contains(message, word) {
				score += len(word)
			}
		}
		if score > most || len(changes) == 1 {
			best, most = c.After, score
		}
	}
	return best
}
