package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/mitchellh/go-wordwrap"
)

// lineWidth is where comments and lists are broken. maxName is the longest name of a service, a route or a secret.
const (
	lineWidth = 100
	maxName   = 63
)

// block is a block of HCL. Its methods take expressions, so a user's text must pass quote.
type block struct {
	head       string
	comments   []string
	attributes []string
	blocks     []*block
}

func newBlock(kind string, labels ...string) *block {
	return &block{head: strings.Join(append([]string{kind}, each(labels, quote)...), " ")}
}

func (b *block) add(kind string, labels ...string) *block {
	inner := newBlock(kind, labels...)
	b.blocks = append(b.blocks, inner)
	return inner
}

// set adds an attribute, unless the expression is empty.
func (b *block) set(name, expression string) *block {
	if expression != "" {
		b.attributes = append(b.attributes, name+" = "+expression)
	}
	return b
}

// text adds a string, unless it is empty.
func (b *block) text(name, value string) *block {
	if value == "" {
		return b
	}
	return b.set(name, quote(value))
}

// flag adds a bool if it is true.
func (b *block) flag(name string, value bool) *block {
	if !value {
		return b
	}
	return b.set(name, "true")
}

func (b *block) isEmpty() bool { return len(b.attributes)+len(b.blocks) == 0 }

func (b *block) String() string {
	head := strings.Join(each(b.comments, comment), "") + b.head
	body := paragraphs(b.attributes)
	switch {
	case b.isEmpty():
		return head + " {}"
	case len(b.blocks) == 0 && !strings.Contains(body, "\n") && len(b.head)+len(body) < lineWidth:
		return head + " { " + body + " }"
	}
	return head + " {\n" + strings.Trim(body+"\n\n"+paragraphs(each(b.blocks, (*block).String)), "\n") + "\n}"
}

// paragraphs joins items, with empty lines around those that have several lines.
func paragraphs(items []string) string {
	var b strings.Builder
	for i, text := range items {
		if i > 0 {
			b.WriteString("\n")
			if strings.Contains(items[i-1], "\n") || strings.Contains(text, "\n") {
				b.WriteString("\n")
			}
		}
		b.WriteString(text)
	}
	return b.String()
}

func each[T any](items []T, convert func(T) string) (out []string) {
	for _, x := range items {
		out = append(out, convert(x))
	}
	return out
}

func comment(text string) string {
	return "# " + strings.ReplaceAll(wordwrap.WrapString(oneLine(text), lineWidth), "\n", "\n#   ") + "\n"
}

func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}

// templateRE matches what would begin a template, also with the reference that may follow.
var templateRE = regexp.MustCompile(`[$%]+\{|[$%]+` + markerStart)

// escapeTemplates keeps HCL from evaluating a text.
func escapeTemplates(text string) string {
	return templateRE.ReplaceAllStringFunc(text, func(m string) string {
		if len(m) == 2 {
			return m[:1] + m
		}
		rest := strings.TrimLeft(m, "$%")
		return `${"` + strings.TrimSuffix(m, rest) + `"}` + rest
	})
}

var escapes = map[rune]string{'\n': `\n`, '\r': `\r`, '\t': `\t`, '"': `\"`, '\\': `\\`}

// quote returns a text as a string of HCL. It keeps markers.
func quote(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case escapes[r] != "":
			b.WriteString(escapes[r])
		case unicode.IsControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return `"` + escapeTemplates(b.String()) + `"`
}

// heredoc is like quote, but keeps the lines of a text if HCL can.
func heredoc(text string) string {
	isSpecial := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	if !strings.HasSuffix(text, "\n") || strings.Contains(text, "EOT") || strings.ContainsFunc(text, isSpecial) {
		return quote(text)
	}
	return "<<EOT\n" + escapeTemplates(text) + "EOT"
}

// list returns a list of expressions, or nothing if there are none.
func list(items []string) string {
	line := strings.Join(items, ", ")
	switch {
	case line == "":
		return ""
	case len(line) > lineWidth-20:
		return "[\n" + strings.Join(items, ",\n") + ",\n]"
	}
	return "[" + line + "]"
}

func texts(items []string) string { return list(each(items, quote)) }

// object returns a map whose values have passed convert, or nothing if it is empty.
func object(values map[string]string, convert func(string) string) string {
	var lines []string
	for name, value := range inOrder(values) {
		if !hclsyntax.ValidIdentifier(name) || slices.Contains([]string{"for", "null", "true", "false"}, name) {
			name = quote(name)
		}
		lines = append(lines, name+" = "+convert(value))
	}
	switch len(lines) {
	case 0:
		return ""
	case 1:
		return "{ " + lines[0] + " }"
	}
	return "{\n" + strings.Join(lines, "\n") + "\n}"
}

func duration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "h0m0s") {
		return strings.TrimSuffix(text, "0m0s")
	}
	if strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return text
}

// size returns a number of bytes with the largest unit that is exact, or nothing for 0.
func size(n int64) string {
	if n <= 0 {
		return ""
	}
	unit := ""
	for _, larger := range []string{"KiB", "MiB", "GiB"} {
		if n%1024 == 0 {
			n, unit = n/1024, larger
		}
	}
	return strconv.FormatInt(n, 10) + unit
}

var notInNameRE = regexp.MustCompile(`[^a-z0-9]+`)

// namespace hands out valid names, each of them once.
type namespace map[string]bool

func (n namespace) take(parts ...string) string {
	base := cmp.Or(strings.Trim(notInNameRE.ReplaceAllString(strings.ToLower(strings.Join(parts, "-")), "-"), "-"), "x")
	for i, suffix := 2, ""; ; i++ {
		name := strings.TrimRight(base[:min(len(base), maxName-len(suffix))], "-") + suffix
		if !n[name] {
			n[name] = true
			return name
		}
		suffix = "-" + strconv.Itoa(i)
	}
}

// inProject takes a name that begins with that of the project, which it does not repeat.
func (n namespace) inProject(project, name string) string {
	if strings.HasPrefix(namespace{}.take(name)+"-", project+"-") {
		return n.take(name)
	}
	return n.take(project, name)
}
