package compose

import (
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core/platform/passwords"
)

// A marked text has markers where the declaration has a variable or a secret. A marker is the number of a reference
// between two noncharacters of Unicode, so it survives merging, and splitting into arguments.
const (
	markerStart = "\uFDD0"
	markerEnd   = "\uFDD1"
)

var (
	markerRE   = regexp.MustCompile(markerStart + `\d+` + markerEnd)
	variableRE = regexp.MustCompile(`^\$(?:\$|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(:?[-+?])?)`)
)

// presence says what a reference gives if its variable has no value.
type presence int

const (
	known    presence = iota // it has a value or a default
	blank                    // ${NAME}: an empty text
	omitted                  // NAME alone in environment: no entry
	required                 // ${NAME:?}: an error
)

// reference is a use of a variable, or a password that stands in a file.
type reference struct {
	name     string
	value    string
	presence presence
	isSecret bool
}

// references has the meanings of markers.
type references struct {
	all     []reference
	numbers map[reference]int
	braced  []string // the variables that are written as ${NAME}
}

// marker returns equal markers for equal references.
func (r *references) marker(ref reference) string {
	n, exists := r.numbers[ref]
	if !exists {
		n = len(r.all)
		r.all, r.numbers[ref] = append(r.all, ref), n
	}
	return markerStart + strconv.Itoa(n) + markerEnd
}

// only returns the reference of a text that is one marker.
func (r *references) only(text string) (reference, bool) {
	n, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(text, markerStart), markerEnd))
	if err != nil || markerRE.FindString(text) != text || n >= len(r.all) {
		return reference{}, false
	}
	return r.all[n], true
}

// split yields each literal part of a text with the reference that follows it, which is nil after the last part.
func (r *references) split(text string) iter.Seq2[string, *reference] {
	return func(yield func(string, *reference) bool) {
		from := 0
		for _, at := range markerRE.FindAllStringIndex(text, -1) {
			ref, ok := r.only(text[at[0]:at[1]])
			if !ok {
				continue
			}
			if !yield(text[from:at[0]], &ref) {
				return
			}
			from = at[1]
		}
		yield(text[from:], nil)
	}
}

func (r *references) replace(text string, by func(reference) string) string {
	var b strings.Builder
	for literal, ref := range r.split(text) {
		b.WriteString(literal)
		if ref != nil {
			b.WriteString(by(*ref))
		}
	}
	return b.String()
}

func (r *references) contains(text string, matches func(reference) bool) bool {
	for _, ref := range r.split(text) {
		if ref != nil && matches(*ref) {
			return true
		}
	}
	return false
}

// plain returns the text that Compose would use.
func (r *references) plain(text string) string {
	return r.replace(text, func(ref reference) string { return ref.value })
}

// mark replaces the variables of a text by markers. compose-go computes their values.
func (r *references) mark(text string, lookup template.Mapping) string {
	var b strings.Builder
	for text != "" {
		var m []string
		if text[0] == '$' {
			m = variableRE.FindStringSubmatch(text)
		}
		if len(m) == 0 || m[0] == "$$" {
			b.WriteByte(text[0])
			text = text[1:]
			if m != nil {
				text = text[1:]
			}
			continue
		}
		end := len(m[0])
		if m[2] != "" {
			end = closingBrace(text)
			r.braced = append(r.braced, m[2])
		}
		argument := strings.TrimSuffix(text[len(m[0]):end], "}")
		b.WriteString(r.markOne(text[:end], m[1]+m[2], m[3], argument, lookup))
		text = text[end:]
	}
	return b.String()
}

func (r *references) markOne(expression, name, operator, argument string, lookup template.Mapping) string {
	given, isSet := lookup(name)
	isSet = isSet && (given != "" || !strings.HasPrefix(operator, ":"))
	operator = strings.TrimPrefix(operator, ":")
	ref := reference{name: name}
	ref.value, _ = template.Substitute(expression, lookup) // the loader reports errors
	switch {
	case operator == "+" && !isSet:
		return ""
	case operator == "+", operator == "-" && !isSet && len(variablesOf(argument)) > 0:
		return r.mark(argument, lookup)
	case !isSet && operator == "?":
		ref.presence = required
	case !isSet && operator == "":
		ref.presence = blank
	}
	return r.marker(ref)
}

// closingBrace returns the length of the ${…} with which a text begins.
func closingBrace(text string) int {
	depth := 0
	for i, c := range text {
		switch c {
		case '{':
			depth++
		case '}':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}

var variableNameRE = regexp.MustCompile(`\$\$|\$\{?([A-Za-z_]\w*)`)

// variablesOf returns the names of the variables in a text of a compose file.
func variablesOf(text string) (names []string) {
	for _, m := range variableNameRE.FindAllStringSubmatch(text, -1) {
		if m[1] != "" && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	return names
}

// keepSplitting inserts the values that change how Compose splits a command into arguments, and names their variables.
func (r *references) keepSplitting(command string) (_ string, inserted []string) {
	arguments := func(text string) []string {
		var words types.ShellCommand
		_ = words.DecodeMapstructure(text) // the loader reports errors
		for i := range words {
			words[i] = r.plain(words[i])
		}
		return words
	}
	for _, ref := range r.split(command) {
		if ref == nil || ref.presence == required ||
			ref.presence == blank && (passwords.IsName(ref.name) || coolifyRE.MatchString(ref.name)) {
			continue
		}
		with := strings.ReplaceAll(command, r.marker(*ref), ref.value)
		if !slices.Equal(arguments(with), arguments(command)) {
			command, inserted = with, append(inserted, ref.name)
		}
	}
	return command, inserted
}
