package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// maxEntries stops aliases that multiply. maxDepth is more than any key of Compose has.
const (
	maxEntries = 500_000
	maxDepth   = 12
)

// noBreakSpace comes with texts that were copied from web pages.
const noBreakSpace = "\u00a0"

// item stands for any element of a list in a key.
const item = "[]"

// key is the path to a value, such as services, web, ports.
type key []string

func (k key) String() string { return strings.ReplaceAll(strings.Join(k, "."), "."+item, "") }

func (k key) with(more ...string) key { return slices.Concat(k, more) }

func (k key) hasPrefix(prefix key) bool {
	return len(k) >= len(prefix) && slices.Equal(k[:len(prefix)], prefix)
}

// entry is a key or an element of a list, as it stands in a file.
type entry struct {
	key   key
	file  string
	line  int
	value *yaml.Node
}

func (e entry) place() string { return fmt.Sprintf("%s:%d", e.file, e.line) }

func (e entry) errorf(format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s: %w", e.file, e.line, e.key, fmt.Errorf(format, args...))
}

// positions knows where keys stand, which compose-go does not keep.
type positions struct {
	disk    disk
	budget  *budget
	env     types.Mapping
	entries []entry // later ones win
	files   map[string][]*yaml.Node
	visits  int
}

// parse returns the documents of a file.
func (p *positions) parse(file string) ([]*yaml.Node, error) {
	if p.files[file] != nil {
		return p.files[file], nil
	}
	text, err := p.disk.readText(file)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return p.files[file], nil
		}
		if err != nil {
			return nil, syntaxError(file, text, err)
		}
		alias := findCycle(&document, nil)
		if alias != nil {
			return nil, fmt.Errorf("%s:%d: the anchor %s contains itself", file, alias.Line, alias.Value)
		}
		p.files[file] = append(p.files[file], document.Content...)
	}
}

// findCycle returns an alias that is inside of its own anchor, or nil. The loader would need many seconds to notice.
func findCycle(n *yaml.Node, parents []*yaml.Node) (alias *yaml.Node) {
	if slices.Contains(parents, n.Alias) {
		return n
	}
	parents = append(parents, n)
	for _, inner := range n.Content {
		alias = cmp.Or(alias, findCycle(inner, parents))
	}
	return alias
}

// syntaxError names the first line with which a text has an error. The parser's own number is often that of the
// enclosing block, or is missing.
func syntaxError(file string, text []byte, failure error) error {
	lines := bytes.SplitAfter(text, []byte("\n"))
	line := max(1, sort.Search(len(lines), func(n int) bool {
		decoder := yaml.NewDecoder(bytes.NewReader(bytes.Join(lines[:n], nil)))
		for {
			err := decoder.Decode(new(yaml.Node))
			if err != nil {
				return err.Error() == failure.Error()
			}
		}
	}))
	cause := ""
	if bytes.ContainsAny(bytes.Join(lines[max(line-2, 0):line], nil), "\t"+noBreakSpace) {
		cause = "; replace the tabs and no-break spaces in this line and the one before by spaces"
	}
	return fmt.Errorf("%s:%d: invalid %w%s", file, line, failure, cause)
}

// add indexes a file, and those that it includes or extends.
func (p *positions) add(file string) error {
	documents, err := p.parse(file)
	for _, root := range documents {
		if root.Kind != yaml.MappingNode {
			return fmt.Errorf("%s:%d: not a compose file: expected keys such as services", file, root.Line)
		}
		err = cmp.Or(err, p.walk(file, nil, root, 0))
	}
	return err
}

func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// child returns the value of a key of a mapping, or an empty node.
func child(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return resolveAlias(n.Content[i+1])
		}
	}
	return new(yaml.Node)
}

// walk indexes what is below a node. hops counts the merges and extensions that have led to it.
func (p *positions) walk(file string, at key, n *yaml.Node, hops int) error {
	p.visits++
	if p.visits > maxEntries {
		return fmt.Errorf("%s:%d: the files have more than %d values with their aliases", file, n.Line, maxEntries)
	}
	if p.budget != nil && p.visits > maxCommitEntries {
		p.budget.exceed(fmt.Errorf("it has more than %d values with its aliases", maxCommitEntries))
	}
	if !p.budget.spend(len(n.Value)) {
		return p.budget.exceeded()
	}
	if len(at) > maxDepth || hops > maxDepth {
		return nil // the loader reports cycles
	}
	err := p.walkInherited(file, at, n, hops+1)
	for i := 0; i < len(n.Content) && err == nil; i++ {
		name, line := item, n.Content[i].Line
		if n.Kind == yaml.MappingNode {
			name = n.Content[i].Value
			if n.Content[i].ShortTag() != "!!str" && name != "<<" {
				return fmt.Errorf("%s:%d: the key %s is not a text: put it in quotes", file, line, name)
			}
			i++
		}
		if name != "<<" {
			e := entry{key: at.with(name), file: file, line: line, value: resolveAlias(n.Content[i])}
			p.entries = append(p.entries, e)
			err = p.walk(file, e.key, e.value, hops)
		}
	}
	return err
}

// walkInherited indexes what a node gets by include, extends and <<. The loader reports missing files.
func (p *positions) walkInherited(file string, at key, n *yaml.Node, hops int) (err error) {
	beside := func(name string) string {
		if p.budget != nil {
			return "" // a commit may name no other compose file
		}
		name, _ = template.Substitute(name, p.env.Resolve)
		return p.disk.joinPath(filepath.Dir(file), name)
	}
	isIncluded := at.String() == "include" || at.String() == "include.path"
	if isIncluded && p.disk.isFile(beside(n.Value)) && p.files[beside(n.Value)] == nil {
		return p.add(beside(n.Value))
	}
	extends := child(n, "extends")
	if len(at) == 2 && !extends.IsZero() {
		other := beside(child(extends, "file").Value)
		if !p.disk.isFile(other) {
			other = file
		}
		var documents []*yaml.Node
		documents, err = p.parse(other)
		for _, root := range documents { // a service extends a service, and a job a job
			base := child(child(root, at[0]), cmp.Or(extends.Value, child(extends, "service").Value))
			err = cmp.Or(err, p.walk(other, at, base, hops))
		}
	}
	merged := []*yaml.Node{child(n, "<<")}
	if merged[0].Kind == yaml.SequenceNode {
		merged = merged[0].Content
	}
	for _, m := range slices.Backward(merged) {
		if err == nil && !m.IsZero() {
			err = p.walk(file, at, resolveAlias(m), hops)
		}
	}
	return err
}

// find returns the entry of a key, or of its nearest parent. A name below a list finds the element that contains it.
func (p *positions) find(k key) entry {
	for ; len(k) > 0 && p.budget.spend(len(p.entries)/16); k = k[:len(k)-1] {
		list, name := k[:len(k)-1].with(item), k[len(k)-1]
		var similar entry
		for _, e := range slices.Backward(p.entries) {
			isElement := e.key.hasPrefix(list)
			if slices.Equal(e.key, k) || isElement && strings.HasPrefix(e.value.Value+"=", name+"=") {
				return e
			}
			if isElement && strings.Contains(e.value.Value, name) {
				similar = e
			}
		}
		if similar.key != nil {
			return similar
		}
	}
	return p.entries[0]
}
