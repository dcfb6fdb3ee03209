package spec

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/sdk/textfile"
)

// sourceText converts a file to the form for the parser: UTF-8, with Unix line ends and plain spaces.
func sourceText(data []byte, filename string) ([]byte, hcl.Diagnostics) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, problem("Not a text file", stop(textfile.Problem(filename, err).Error()))
	}
	return plainSpaces(textfile.Lines(text)), nil
}

// plainSpaces replaces special spaces, which come from editors and web pages, by plain ones, except in strings and
// comments.
func plainSpaces(text []byte) []byte {
	if !bytes.ContainsFunc(text, isOddSpace) {
		return text
	}
	tokens, _ := hclsyntax.LexConfig(text, "", hcl.InitialPos)
	out := make([]byte, 0, len(text))
	from := 0
	for _, t := range tokens {
		if t.Type != hclsyntax.TokenInvalid || !bytes.ContainsFunc(t.Bytes, isOddSpace) {
			continue
		}
		out = append(append(out, text[from:t.Range.Start.Byte]...), ' ')
		from = t.Range.End.Byte
	}
	return append(out, text[from:]...)
}

func isOddSpace(r rune) bool {
	return r > unicode.MaxASCII && unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B'
}

// lineEndProblem reports a single carriage return in a line. Some editors show a new line there, but HCL may read the
// rest as part of a comment.
func lineEndProblem(t hclsyntax.Token) *hcl.Diagnostic {
	returned := t.Type == hclsyntax.TokenComment && len(bytes.TrimSpace(after(t.Bytes, '\r'))) > 0
	if !returned && (t.Type != hclsyntax.TokenInvalid || !bytes.Equal(t.Bytes, []byte("\r"))) {
		return nil
	}
	return &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: "Mixed line ends",
		Detail: "This line contains a carriage return (old Mac line end), so its end is ambiguous. Save the file " +
			"with Unix (LF) or Windows (CRLF) line ends.",
		Subject: t.Range.Ptr(),
	}
}

func after(text []byte, c byte) []byte {
	_, rest, _ := bytes.Cut(text, []byte{c})
	return rest
}

// foreignFormats recognise files of other programs by their content. The first match counts.
var foreignFormats = []struct {
	name    string
	pattern *regexp.Regexp
}{
	{"a web page", regexp.MustCompile(`(?i)^\s*<(!doctype|html)`)},
	{"XML", regexp.MustCompile(`^\s*<\?xml`)},
	{"JSON", regexp.MustCompile(`^\s*(\{\s*["}]|\[\s*[\[{"\]])`)},
	{"a Kubernetes manifest", regexp.MustCompile(`(?s)\A(.*\n)?apiVersion:.*\nkind:|\A(.*\n)?kind:.*\napiVersion:`)},
	{"a compose file", regexp.MustCompile(`(?m)^services:\s*(#.*)?$`)},
	{"a policy in Rego", regexp.MustCompile(`\A(\s*(#.*)?\n)*package\s+[\w.]+\s*\n`)},
	{"a Dockerfile", regexp.MustCompile(`\A(\s*(#.*)?\n)*(?i:FROM)\s+\S+\s*(AS\s+\S+\s*)?\n`)},
	{"YAML", regexp.MustCompile(`\A(\s*(#.*)?\n)*(---|- |[A-Za-z_][\w.-]*:(\s|$))`)},
	{"TOML, or an INI file", regexp.MustCompile(`(?m)^\s*\[\[?[\w. "-]+\]\]?\s*(#.*)?$`)},
}

// foreign returns the format of a text that is not HCL, or "".
func foreign(text []byte) string {
	for _, f := range foreignFormats {
		if f.pattern.Match(text) {
			return f.name
		}
	}
	return ""
}

// explained replaces the many syntax errors in a file of another format by one diagnostic.
func explained(text []byte, filename string, diags hcl.Diagnostics) hcl.Diagnostics {
	if !diags.HasErrors() {
		return diags
	}
	format := foreign(text)
	if format == "" {
		return diags
	}
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Not HCL",
		Detail: fmt.Sprintf("%s is %s. instar reads HCL, with arguments such as name = \"value\" and blocks in "+
			"braces. docs/reference/spec.md has examples.", filename, format),
		Subject: &hcl.Range{Filename: filename, Start: hcl.InitialPos, End: hcl.InitialPos},
	}}
}

// checkContent rejects an empty set, which may be the output of a command that failed.
func (s *Sources) checkContent() hcl.Diagnostics {
	files := make([]string, 0, len(s.order))
	for _, src := range s.order {
		body, native := s.files[src.name].Body.(*hclsyntax.Body)
		if !native || len(body.Blocks)+len(body.Attributes) > 0 {
			return nil
		}
		files = append(files, src.name)
	}
	return problem("Nothing declared",
		fmt.Sprintf("%s is empty. A set needs at least one block, for example service \"web\" { … }.",
			strings.Join(files, ", ")))
}
