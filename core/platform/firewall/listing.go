package firewall

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// HeldPrefix begins the names of the tables that instard holds with the flag owner. They are copies of its other ones.
const HeldPrefix = "held-instar-"

// readNFTables reads the tables of nftables.
func readNFTables(ctx context.Context) ([]*table, error) {
	text, err := output(ctx, "nft", "-j", "list", "ruleset")
	if err != nil && bytes.Contains(text, []byte("not supported")) { // the kernel has no nftables
		return nil, nil
	}
	if err != nil || mayHaveDormant(text) {
		return readEachTable(ctx)
	}
	if tables, err := parseNFTables(text); err == nil {
		return tables, nil
	}
	return readEachTable(ctx)
}

// mayHaveDormant reports whether a table in a ruleset may be switched off. nft 1.0 prints a flag as arbitrary text.
func mayHaveDormant(text []byte) bool {
	type flagged struct {
		Name  string
		Flags json.RawMessage
	}
	var ruleset struct{ NFTables []struct{ Table flagged } }
	_ = json.Unmarshal(text, &ruleset) // parseNFTables reports it

	for _, o := range ruleset.NFTables {
		if o.Table.Flags != nil && !strings.HasPrefix(o.Table.Name, HeldPrefix) {
			return true
		}
	}
	return false
}

// dormantTable matches the beginning of a table that is switched off, in the plain output of nft.
var dormantTable = regexp.MustCompile(`(?m)^table (\S+ \S+) \{.*\n(\tcomment .*\n)?\tflags .*\bdormant\b`)

// readEachTable reads all tables but the held and the dormant ones. nft 1.0 may break off when it prints a table with a
// flag as JSON.
func readEachTable(ctx context.Context) (tables []*table, _ error) {
	text, err := output(ctx, "nft", "--terse", "list", "ruleset")
	if err != nil {
		return nil, err
	}
	isDone := map[string]bool{}
	for _, dormant := range dormantTable.FindAllSubmatch(text, -1) {
		isDone[string(dormant[1])] = true
	}

	text, err = output(ctx, "nft", "-j", "list", "chains")
	if err != nil {
		return nil, err
	}
	var listed struct{ NFTables []struct{ Chain nftObject } }
	if err := json.Unmarshal(text, &listed); err != nil {
		return nil, fmt.Errorf("the output of nft: %w", err)
	}

	for _, o := range listed.NFTables {
		family, name := o.Chain.Family, o.Chain.Table
		if name == "" || isDone[family+" "+name] || strings.HasPrefix(name, HeldPrefix) {
			continue
		}
		isDone[family+" "+name] = true

		text, err := output(ctx, "nft", "-j", "list", "table", family, name)
		if err != nil {
			return nil, err
		}
		one, err := parseNFTables(text)
		if err != nil {
			return nil, err
		}
		tables = append(tables, one...)
	}
	return tables, nil
}
