package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// sentenceFields are the fields that hold words for people.
var sentenceFields = []string{
	"Message", "Reason", "Hint", "Waiting", "Note", "AbortAsked", "Unhealthy", "Paused", "Next", "Summary", "Trouble",
}

// searchRE matches the functions of package strings, and the methods of regular expressions, that look for a text.
var searchRE = regexp.MustCompile(
	`^(Contains|HasPrefix|HasSuffix|Cut|CutPrefix|CutSuffix|Index|LastIndex|EqualFold|MatchString|Find(All)?String\w*)$`)

// scriptReadRE matches a line of the console that searches or compares a sentence of the API.
var scriptReadRE = regexp.MustCompile(strings.ReplaceAll(
	`\bFIELD\??\.(match|matchAll|includes|startsWith|endsWith|replace|replaceAll|split|indexOf|search)\(|`+
		`\.(test|exec)\([\w.?]*\bFIELD\)|\bFIELD [!=]== ['"\x60][^'"\x60]`,
	"FIELD", `(message|reason|hint|waiting|note)`))

// SentenceReads returns the lines of a Go or JavaScript file that decide by the words of a sentence: they search it, or
// compare it with a fixed text. It is no such decision to ask whether a sentence is empty, or differs from its former
// self. The check sees only the syntax, so it follows a sentence through local variables, but not into other functions.
func SentenceReads(path string) (lines []int, err error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	if filepath.Ext(path) == ".js" {
		for i, line := range strings.Split(string(source), "\n") {
			if scriptReadRE.MatchString(line) {
				lines = append(lines, i+1)
			}
		}
		return lines, nil
	}

	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		for _, position := range (sentences{}).readsIn(declaration) {
			lines = append(lines, positions.Position(position).Line)
		}
	}
	return slices.Compact(lines), nil
}

// sentences has the names of the local variables that hold a sentence.
type sentences map[string]bool

func (s sentences) readsIn(declaration ast.Decl) (reads []token.Pos) {
	ast.Inspect(declaration, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			s.follow(n)
		case *ast.CallExpr:
			if s.isSearch(n) {
				reads = append(reads, n.Pos())
			}
		case *ast.BinaryExpr:
			isEquation := n.Op == token.EQL || n.Op == token.NEQ
			hasFixedText := s.isComparedWithText(n.X, n.Y) || s.isComparedWithText(n.Y, n.X)
			if isEquation && hasFixedText {
				reads = append(reads, n.Pos())
			}
		}
		return true
	})
	return reads
}

// follow notes the variables that get a sentence.
func (s sentences) follow(assignment *ast.AssignStmt) {
	if len(assignment.Lhs) != len(assignment.Rhs) {
		return
	}
	for i, left := range assignment.Lhs {
		variable, ok := left.(*ast.Ident)
		if ok && s.isSentence(assignment.Rhs[i]) {
			s[variable.Name] = true
		}
	}
}

// isSentence reports whether an expression is a sentence, the text of an error, or one of them in another spelling.
func (s sentences) isSentence(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return s[e.Name]
	case *ast.SelectorExpr:
		return slices.Contains(sentenceFields, e.Sel.Name)
	case *ast.CallExpr:
		switch name := calledName(e); {
		case name == "Error":
			return len(e.Args) == 0
		case name == "WithoutExcerpts", name == "ToLower", strings.HasPrefix(name, "Trim"):
			return len(e.Args) > 0 && s.isSentence(e.Args[0])
		}
	}
	return false
}

func (s sentences) isSearch(call *ast.CallExpr) bool {
	return searchRE.MatchString(calledName(call)) && len(call.Args) > 0 && s.isSentence(call.Args[0])
}

// isComparedWithText reports whether sentence is one, and other is a text that the program spells or builds.
func (s sentences) isComparedWithText(sentence, other ast.Expr) bool {
	if !s.isSentence(sentence) || s.isSentence(other) {
		return false
	}

	switch other := other.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(other.Value)
		return text != ""
	case *ast.SelectorExpr: // a constant of the nouns
		owner, ok := other.X.(*ast.Ident)
		return ok && owner.Name == "core"
	case *ast.CallExpr, *ast.BinaryExpr:
		return true
	}
	return false
}

func calledName(call *ast.CallExpr) string {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		return selector.Sel.Name
	}
	return ""
}
