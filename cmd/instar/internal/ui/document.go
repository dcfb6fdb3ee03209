package ui

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/cmd/internal/cmdline"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// result is the standard output of a command. With -o json or -o yaml it is exactly one document, which Finish prints.
type result struct {
	Stdout    io.Writer // without a guard
	format    string
	isStream  bool // documents are printed as they come, and there may be none
	isTaken   bool // the command has written data or its help to stdout
	documents []any
	warnings  []spec.Diagnostic
}

// Write implements io.Writer, for output that replaces the document: an archive, a session, or help.
func (r *result) Write(data []byte) (int, error) {
	r.isTaken = true
	return r.Stdout.Write(data)
}

// FormatsOf returns the values of -o for a command; nil: it names a file.
func FormatsOf(l *cmdline.Line) []string {
	switch l.Name() {
	case "debug":
		return nil
	case "plan":
		return []string{"table", "json", "yaml", "markdown"}
	}
	return []string{"table", "json", "yaml"}
}

// Begin prepares the output for a command line. If the format is for programs, text for people goes to standard error.
func (u *UI) Begin(l *cmdline.Line) {
	u.Result.format = l.Values["o"]
	u.Result.isStream = isStream(l)
	if u.Result.isForPrograms() {
		u.Out = u.Err
	}
}

// isStream reports whether a command must print its output before it ends.
func isStream(l *cmdline.Line) bool {
	follows, _ := strconv.ParseBool(l.Values["f"]) // false without the flag
	streams := []string{"logs", "task logs", "run", "exec", "console", "port-forward"}
	return follows || slices.Contains(streams, l.Name())
}

func (r *result) isForPrograms() bool { return r.format == "json" || r.format == "yaml" }

// Emit adds a document to the output.
func (u *UI) Emit(v any) error {
	if u.Result.isStream {
		return u.printDocument(v)
	}
	u.Result.documents = append(u.Result.documents, v)
	return nil
}

// Finish prints the document of a command that has returned failure: its result, a list of its results, or else its
// error.
func (u *UI) Finish(failure error) error {
	r := &u.Result
	var document any
	switch {
	case r.format == "markdown" && failure != nil && !r.isTaken:
		_, message, hint := describe(failure)
		u.Say("%s", spec.ErrorMarkdown(message+"\n"+hint))
		return failure
	case !r.isForPrograms() || r.isStream || r.isTaken:
		return failure
	case len(r.documents) == 1:
		document = r.documents[0]
	case len(r.documents) > 1:
		document = r.documents
	case failure != nil:
		document = errorDocument(failure)
	default:
		document = struct{}{}
	}
	if err := u.printDocument(document); err != nil {
		return err
	}
	return failure
}

func errorDocument(err error) any {
	var problem struct {
		Code    core.Code `json:"code,omitempty"`
		Message string    `json:"message"`
		Hint    string    `json:"hint,omitempty"`
	}
	_, problem.Message, problem.Hint = describe(err)
	problem.Message = cmp.Or(problem.Message, "the command has failed; standard error has the details")
	if e, ok := core.AsError(err); ok {
		problem.Code = e.Code
	}
	return map[string]any{"error": problem}
}

func (u *UI) printDocument(v any) error {
	data, err := u.Result.encode(v)
	if err != nil {
		return fmt.Errorf("encode the answer: %w", err)
	}
	out := u.Result.Stdout
	if u.IsTerminal {
		out = table.Guard(out)
	}
	if u.Result.format == "yaml" {
		data, err = ToYAML(data)
		if err != nil {
			return err
		}
		if u.Result.isStream {
			data = append([]byte("---\n"), data...)
		}
	} else if u.IsTerminal {
		data = escapeControls(data)
	}
	_, err = out.Write(append(bytes.TrimRight(data, "\n"), '\n'))
	return err
}

// encode returns v as JSON. An object also gets the warnings about the declarations.
func (r *result) encode(v any) ([]byte, error) {
	if v != nil {
		v = withEmptyLists(reflect.ValueOf(v)).Interface()
	}
	data, err := json.Marshal(v)
	if err != nil || r.isStream {
		return data, err
	}
	if len(r.warnings) > 0 && bytes.HasPrefix(data, []byte(`{"`)) {
		warnings, err := json.Marshal(r.warnings)
		if err != nil {
			return nil, err
		}
		data = fmt.Appendf(data[:len(data)-1], `,"diagnostics":%s}`, warnings)
	}
	var indented bytes.Buffer
	err = json.Indent(&indented, data, "", "  ")
	return indented.Bytes(), err
}

// escapeControls escapes the control characters that JSON allows in strings.
func escapeControls(data []byte) []byte {
	var out bytes.Buffer
	for _, r := range string(data) {
		if r != '\n' && table.IsControl(r) {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.Bytes()
}

// withEmptyLists returns a copy of v in which nil slices and maps are empty, so that JSON has [] and {} instead of
// null.
func withEmptyLists(v reflect.Value) reflect.Value {
	t := v.Type()
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) ||
		t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
		return v
	}
	out := reflect.New(t).Elem()
	out.Set(v)
	switch kind := t.Kind(); {
	case kind == reflect.Interface && !v.IsNil():
		out.Set(withEmptyLists(v.Elem()))
	case kind == reflect.Pointer && !v.IsNil():
		out.Set(reflect.New(t.Elem()))
		out.Elem().Set(withEmptyLists(v.Elem()))
	case kind == reflect.Slice:
		out.Set(reflect.MakeSlice(t, v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(withEmptyLists(v.Index(i)))
		}
	case kind == reflect.Map:
		out.Set(reflect.MakeMap(t))
		for key, element := range v.Seq2() {
			out.SetMapIndex(key, withEmptyLists(element))
		}
	case kind == reflect.Struct:
		for i := range t.NumField() {
			field := out.Field(i)
			if field.CanSet() && (!field.IsZero() || !strings.Contains(t.Field(i).Tag.Get("json"), "omitzero")) {
				field.Set(withEmptyLists(field))
			}
		}
	}
	return out
}

// PrintMarkdown prints the only text of instar plan -o markdown.
func (u *UI) PrintMarkdown(text string) {
	u.Result.isTaken = true
	u.Say("%s", text)
}
