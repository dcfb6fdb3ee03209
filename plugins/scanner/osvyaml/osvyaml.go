// Package osvyaml converts OSV records from YAML, in which some databases keep them, to JSON.
package osvyaml

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const (
	// maxBytes limits a file, because the parser keeps a whole document in memory.
	maxBytes = 32 << 20
	// maxValues and maxDepth limit a file after its aliases are expanded.
	maxValues = 4 << 20
	maxDepth  = 100
)

// recordKey matches a key of an OSV record at the top of a document, or of a list of records.
var recordKey = regexp.MustCompile(`(?m)^(- +)?["']?(id|affected|aliases|modified|schema_version)["']?[ \t]*:`)

// HasRecords reports whether a UTF-8 text that begins with start is YAML with OSV records. It is false for other YAML,
// such as the workflows of a repository.
func HasRecords(start []byte) bool {
	start = bytes.TrimSpace(bytes.TrimPrefix(start, []byte("\uFEFF")))
	return len(start) > 0 && !strings.ContainsRune("{[<", rune(start[0])) && recordKey.Match(start)
}

// Convert returns the records of all documents as JSON. A document is a record, or a list of them. With an error, it
// returns the records before it.
func Convert(r io.Reader) (records []json.RawMessage, err error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("it has more than %d MiB of YAML: split it, or convert it to JSON", maxBytes>>20)
	}
	c, decoder := &converter{}, yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return records, nil
		} else if err != nil {
			return records, fmt.Errorf("it is not valid YAML: %s", strings.TrimPrefix(err.Error(), "yaml: "))
		}
		nodes := document.Content
		if len(nodes) == 1 && nodes[0].Kind == yaml.SequenceNode {
			nodes = nodes[0].Content
		}
		for _, node := range nodes {
			record, err := c.record(node)
			if err != nil {
				return records, err
			}
			records = append(records, record)
		}
	}
}

// converter counts the values of a file, and the bytes of their texts.
type converter struct{ values, bytes int }

// place is where a value is in its record.
type place struct {
	key   string
	depth int
	free  bool // in database_specific or ecosystem_specific, whose types the schema does not fix
}

func (p place) below(key string) place {
	return place{key: key, depth: p.depth + 1, free: p.free || strings.HasSuffix(key, "_specific")}
}

func (c *converter) record(node *yaml.Node) (json.RawMessage, error) {
	value, err := c.value(node, place{})
	if err != nil {
		return nil, err
	}
	return json.Marshal(value)
}

// value returns a node as a value for encoding/json.
func (c *converter) value(node *yaml.Node, at place) (any, error) {
	c.values, c.bytes = c.values+1, c.bytes+len(node.Value)
	if c.values > maxValues || c.bytes > 2*maxBytes || at.depth > maxDepth {
		return nil, fmt.Errorf("line %d: it is too large or too deeply nested, with its aliases", node.Line)
	}
	switch node.Kind {
	case yaml.AliasNode:
		return c.value(node.Alias, at.below(at.key))
	case yaml.MappingNode:
		return c.object(node, at)
	case yaml.SequenceNode:
		list := make([]any, len(node.Content))
		for i, item := range node.Content {
			var err error
			list[i], err = c.value(item, at.below(""))
			if err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	return scalar(node, at), nil
}

func (c *converter) object(node *yaml.Node, at place) (map[string]any, error) {
	object := map[string]any{}
	var merged []any
	for pair := range slices.Chunk(node.Content, 2) {
		key := pair[0]
		if _, twice := object[key.Value]; twice {
			return nil, fmt.Errorf("it is not valid YAML: line %d: the key %q is there twice", key.Line, key.Value)
		}
		c.bytes += len(key.Value)
		value, err := c.value(pair[1], at.below(key.Value))
		switch list, isList := value.([]any); {
		case err != nil:
			return nil, err
		case key.ShortTag() != "!!merge":
			object[key.Value] = value
		case isList:
			merged = append(merged, list...)
		default:
			merged = append(merged, value)
		}
	}
	for _, other := range merged {
		defaults, _ := other.(map[string]any)
		for key, value := range defaults {
			if _, has := object[key]; !has {
				object[key] = value
			}
		}
	}
	return object, nil
}

// scalar returns a scalar as the text that was written. All scalars of the OSV schema are strings, and as a number the
// version 1.10 would be 1.1.
func scalar(node *yaml.Node, at place) any {
	var stamp time.Time
	switch tag := node.ShortTag(); {
	case tag == "!!null":
		return nil
	case at.free && (tag == "!!bool" || tag == "!!int" || tag == "!!float") && json.Valid([]byte(node.Value)):
		return json.RawMessage(node.Value)
	case at.free || !slices.Contains([]string{"modified", "published", "withdrawn"}, at.key):
	case node.Decode(&stamp) == nil:
		return stamp
	default:
		if stamp, err := time.Parse("2006-01-02 15:04:05Z07:00", node.Value); err == nil { // as Python writes it
			return stamp
		}
	}
	return node.Value
}
