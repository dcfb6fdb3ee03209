package sbom

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// Difference returns the packages whose versions differ between two SBOMs, sorted by type and name.
func Difference(ctx context.Context, documents Documents, before, after *core.Bill) ([]core.PackageChange, error) {
	versions := map[core.PackageChange][2][]string{} // by name and type; an artifact can have a package several times
	for side, sbom := range []*core.Bill{before, after} {
		if sbom.Document == "" {
			return nil, core.Errorf(core.CodeNotFound, "a bill of materials is missing: see `instar sbom list`")
		}
		packages, err := readPackages(ctx, documents, sbom)
		if err != nil {
			return nil, err
		}

		for _, p := range packages {
			key := core.PackageChange{Name: p.Name, Type: p.Type}
			both := versions[key]
			both[side] = append(both[side], p.Version)
			versions[key] = both
		}
	}

	join := func(list []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), " and ")
	}
	var changes []core.PackageChange
	for c, both := range versions {
		c.From, c.To = join(both[0]), join(both[1])
		if c.From != c.To {
			changes = append(changes, c)
		}
	}
	slices.SortFunc(changes, func(a, b core.PackageChange) int {
		return cmp.Or(strings.Compare(a.Type, b.Type), strings.Compare(a.Name, b.Name))
	})
	return changes, nil
}
