package spec

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/instarhq/instar/core"
)

// hclWriter writes blocks and attributes, which hclwrite.Format then indents. The values of hclwrite can be neither
// templates nor heredocs. Methods with a parameter usual write nothing for that value.
type hclWriter struct{ out bytes.Buffer }

func (w *hclWriter) isAtStartOfBlock() bool {
	return w.out.Len() == 0 || bytes.HasSuffix(w.out.Bytes(), []byte("{\n"))
}

func (w *hclWriter) separate() {
	if !w.isAtStartOfBlock() {
		w.out.WriteByte('\n')
	}
}

func (w *hclWriter) block(kind, label string, body func()) (isEmpty bool) {
	w.separate()
	fmt.Fprintf(&w.out, "%s %s {\n", kind, when(label != "", hclString(label)))
	body()
	isEmpty = w.isAtStartOfBlock()
	if isEmpty {
		w.out.Truncate(w.out.Len() - 1)
	}
	w.out.WriteString("}\n")
	return isEmpty
}

// optionalBlock writes a block unless it is empty.
func (w *hclWriter) optionalBlock(kind string, body func()) {
	before := w.out.Len()
	if w.block(kind, "", body) {
		w.out.Truncate(before)
	}
}

func (w *hclWriter) set(name, expression string) { fmt.Fprintf(&w.out, "%s = %s\n", name, expression) }

func (w *hclWriter) text(name, value, usual string) {
	if value != "" && value != usual {
		w.set(name, hclString(value))
	}
}

func (w *hclWriter) number(name string, value, usual int) {
	if value != usual {
		w.set(name, strconv.Itoa(value))
	}
}

func (w *hclWriter) flag(name string, value bool) {
	if value {
		w.set(name, "true")
	}
}

var zeroUnits = strings.NewReplacer("h0m0s", "h", "m0s", "m")

func (w *hclWriter) duration(name string, value core.Duration, usual time.Duration) {
	if value.Std() != usual {
		w.text(name, zeroUnits.Replace(value.String()), "")
	}
}

func (w *hclWriter) texts(name string, values []string) {
	if len(values) > 0 {
		w.set(name, hclList(values, hclString))
	}
}

func (w *hclWriter) numbers(name string, values []int) {
	if len(values) > 0 {
		w.set(name, hclList(values, strconv.Itoa))
	}
}

func (w *hclWriter) textMap(name string, values map[string]string, format func(string) string) {
	if len(values) > 0 {
		w.separate()
		w.set(name, hclMap(values, format))
	}
}

func hclFloat(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

func hclList[T any](values []T, format func(T) string) string {
	items := make([]string, len(values))
	for i, value := range values {
		items[i] = format(value)
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func hclMap[T any](values map[string]T, format func(T) string) string {
	var items strings.Builder
	for _, key := range keysOf(values) {
		value := format(values[key])
		if !plainStep.MatchString(key) || key == "for" {
			key = hclString(key)
		}
		fmt.Fprintf(&items, "\n%s = %s", key, value)
	}
	return "{" + items.String() + when(len(values) > 0, "\n") + "}"
}

// hclValue formats a result of parseJSON.
func hclValue(value any, text func(string) string) string {
	element := func(v any) string { return hclValue(v, text) }
	switch v := value.(type) {
	case nil:
		return "null"
	case string:
		return text(v)
	case []any:
		return hclList(v, element)
	case map[string]any:
		return hclMap(v, element)
	}
	return fmt.Sprint(value)
}

// hclString quotes literal text.
func hclString(text string) string { return `"` + hclTemplate(escapeQuoted(text), false) + `"` }

// hclExpanded quotes text in the form for drivers, in which ${…} is a placeholder and $${ a literal ${.
func hclExpanded(text string) string { return `"` + hclTemplate(escapeQuoted(text), true) + `"` }

// hclDocument returns a heredoc if that keeps every byte, and otherwise a quoted string.
func hclDocument(text string, isExpanded bool) string {
	needsEscape := func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' && r != '\t' }
	if !strings.HasSuffix(text, "\n") || strings.ContainsFunc(text, needsEscape) {
		return `"` + hclTemplate(escapeQuoted(text), isExpanded) + `"`
	}
	end := "EOT"
	if strings.Contains(text, end) {
		end += "_" + strings.TrimPrefix(string(core.DigestBytes([]byte(text))), "sha256:")[:8]
	}
	return "<<" + end + "\n" + hclTemplate(text, isExpanded) + end
}

func escapeQuoted(text string) string {
	var out strings.Builder
	for _, r := range text {
		switch i := strings.IndexRune("\"\\\n\r\t", r); {
		case i >= 0:
			out.WriteString(`\` + `"\nrt`[i:i+1])
		case unicode.IsPrint(r):
			out.WriteRune(r)
		default:
			fmt.Fprintf(&out, `\U%08x`, r)
		}
	}
	return out.String()
}

// templateStart matches the signs before a brace that HCL would interpret, and the rest of a placeholder.
var templateStart = regexp.MustCompile(`[$%]+\{((port|instance|secret|service)(\.[\w-]+)+\})?`)

func hclTemplate(text string, isExpanded bool) string {
	return templateStart.ReplaceAllStringFunc(text, func(match string) string {
		signs, rest, _ := strings.Cut(match, "{")
		before, last := signs[:len(signs)-1], signs[len(signs)-1:]
		written := last + last + "{" + rest
		if isExpanded && strings.HasSuffix(signs, "$$") {
			before = before[:len(before)-1]
		} else if isExpanded && last == "$" && rest != "" {
			steps := strings.Split(strings.TrimSuffix(rest, "}"), ".")
			written = "${" + steps[0] + strings.Join(mapTexts(steps[1:], step), "") + "}"
		}
		// Further signs would become a part of the escape.
		return when(before != "", `${"`+before+`"}`) + written
	})
}
