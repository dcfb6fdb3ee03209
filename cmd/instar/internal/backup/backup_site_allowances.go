package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/cmd/instar/internal/hclvalue"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk/kit/english"
)

// allowancePrefix begins the attributes of a target that list what services may ask for. Other attributes, such as
// addresses and paths, may be wrong on another machine.
const allowancePrefix = "allowed_"

// allowance has the entries that a target of a lost node had in a list, and the same target of this node lacks.
type allowance struct {
	savedTarget
	name    string
	entries []json.RawMessage
}

// attributes has the values of a target in JSON.
type attributes map[string]json.RawMessage

func attributesOf(t *nodeconfig.Target) attributes {
	all := attributes{}
	config, _ := t.Decode(nil, false) // then it has none; render reports the error of one that it needs
	_ = json.Unmarshal(config, &all)
	return all
}

// chooseAllowances finds what the services of all lost nodes were allowed, and would not be allowed here. It returns
// a sentence for each target of this node that differs in other attributes.
func (e *equipment) chooseAllowances(nodes []*savedNode) (differences []string) {
	if e.config == nil {
		return nil
	}

	own, isCompared := map[string]attributes{}, map[string]bool{}
	for _, t := range e.config.Targets {
		own[targetID(&t)] = attributesOf(&t)
	}
	for _, t := range e.targets {
		own[targetID(&t.Target)] = attributesOf(&t.Target)
	}

	for _, node := range nodes {
		for _, t := range node.targets {
			id := targetID(&t)
			if own[id] == nil {
				continue
			}

			others := e.compareTarget(savedTarget{t, node}, own[id])
			if len(others) > 0 && !isCompared[id] {
				differences = append(differences,
					fmt.Sprintf("the target %s of node %s had another %s", id, node.name, english.And(others)))
			}
			isCompared[id] = true
		}
	}
	return differences
}

// compareTarget adds the missing allowances of a target, also to own. It returns the other attributes that differ.
func (e *equipment) compareTarget(saved savedTarget, own attributes) (others []string) {
	values := attributesOf(&saved.Target)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		var had, has []json.RawMessage
		if !strings.HasPrefix(name, allowancePrefix) || json.Unmarshal(values[name], &had) != nil {
			if !bytes.Equal(values[name], own[name]) {
				others = append(others, name)
			}
			continue
		}

		_ = json.Unmarshal(own[name], &has) // it may not be set
		missing := slices.DeleteFunc(had, func(entry json.RawMessage) bool {
			return slices.ContainsFunc(has, func(other json.RawMessage) bool { return bytes.Equal(entry, other) })
		})
		if len(missing) > 0 {
			e.allowances = append(e.allowances, allowance{saved, name, missing})
			own[name], _ = json.Marshal(append(has, missing...)) // each entry is valid
		}
	}
	return others
}

// text shows the entries as an attribute.
func (a *allowance) text() string {
	config, _ := json.Marshal(map[string][]json.RawMessage{a.name: a.entries}) // each entry is valid
	shown := nodesettings.OfTarget(a.Kind, a.Driver, config).Show(a.from.Drivers)
	return table.Clean(a.name + " = " + shown[a.name])
}

// render writes the entries from their values, so that nothing else of the backup's text reaches the configuration.
func (a *allowance) render() ([]byte, error) {
	var entries [][]byte
	for _, entry := range a.entries {
		var value ctyjson.SimpleJSONValue
		if err := json.Unmarshal(entry, &value); err != nil {
			return nil, err
		}
		entries = append(entries, hclvalue.Tokens(value.Value).Bytes())
	}
	return bytes.Join(entries, []byte(", ")), nil
}

// addTo adds the entries to the block of their target, in one of some files. The rest of the text stays as it is.
func (a *allowance) addTo(files map[string][]byte) error {
	entries, err := a.render()
	if err != nil {
		return err
	}

	for name, text := range files {
		file, diags := hclsyntax.ParseConfig(text, name, hcl.InitialPos)
		if diags.HasErrors() {
			return diags
		}

		for _, block := range file.Body.(*hclsyntax.Body).Blocks { //nolint:forcetypeassert // that is what it parses
			if block.Type == string(a.Kind) && slices.Equal(block.Labels, []string{a.Driver, a.Name}) {
				files[name], err = addEntries(text, block, a.name, entries)
				return err
			}
		}
	}
	return fmt.Errorf("the configuration has no block for the target %s", targetID(&a.Target))
}

func addEntries(text []byte, block *hclsyntax.Block, name string, entries []byte) ([]byte, error) {
	if attribute, isSet := block.Body.Attributes[name]; isSet {
		list, isList := attribute.Expr.(*hclsyntax.TupleConsExpr)
		if !isList {
			return nil, fmt.Errorf("%s: %s is not written as a list; add %s to it", attribute.SrcRange, name, entries)
		}
		if len(list.Exprs) > 0 {
			entries = append(entries, ", "...)
		}
		at := list.OpenRange.End.Byte
		return slices.Concat(text[:at], entries, text[at:]), nil
	}

	// A block on one line can have only one attribute.
	from, to := block.OpenBraceRange.End, block.CloseBraceRange.Start
	body := bytes.TrimRight(text[from.Byte:to.Byte], " \t\r\n")
	if from.Line == to.Line && len(body) > 0 {
		body = slices.Concat([]byte("\n  "), bytes.TrimSpace(body))
	}
	return slices.Concat(text[:from.Byte], body, fmt.Appendf(nil, "\n  %s = [%s]\n", name, entries), text[to.Byte:]), nil
}
