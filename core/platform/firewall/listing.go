package firewall

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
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
	if tables, parseErr := parseNFTables(text); err == nil && parseErr == nil {
		return tables, nil
	}
	return readEachTable(ctx)
}

// readEachTable reads all tables but the held ones. nft 1.0 may break off when it prints a table with a flag as JSON.
func readEachTable(ctx context.Context) (tables []*table, _ error) {
	text, err := output(ctx, "nft", "-j", "list", "chains")
	if err != nil {
		return nil, err
	}
	var listed struct{ NFTables []struct{ Chain nftObject } }
	if err := json.Unmarshal(text, &listed); err != nil {
		return nil, fmt.Errorf("the output of nft: %w", err)
	}

	isRead := map[string]bool{}
	for _, o := range listed.NFTables {
		family, name := o.Chain.Family, o.Chain.Table
		if name == "" || isRead[family+" "+name] || strings.HasPrefix(name, HeldPrefix) {
			continue
		}
		isRead[family+" "+name] = true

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
