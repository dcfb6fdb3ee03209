package features_test

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/members"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

var update = flag.Bool("update", false, "write the tables of core/state/DESIGN.md")

const (
	coreDir    = "../.."
	designPage = coreDir + "/state/DESIGN.md"
	// tablesBegin is the last line of the page that is written by hand.
	tablesBegin = "<!-- generated: go test ./core/daemon/features -run TestTablesAreCurrent -update -->\n"
)

func allLoops() []loop.Loop {
	all := features.Loops(features.Leader{Members: &members.Config{}})
	slices.SortFunc(all, func(a, b loop.Loop) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func TestLoopsAreValid(t *testing.T) {
	if err := loop.Check(allLoops()); err != nil {
		t.Error(err)
	}
	for _, l := range allLoops() {
		// The leadership, which the loop witness hands over, is no object.
		if len(l.Writes) == 0 && l.Name != "witness" {
			t.Errorf("loop %s writes nothing", l.Name)
		}
	}
}

func TestTablesAreCurrent(t *testing.T) {
	page, err := os.ReadFile(designPage)
	if err != nil {
		t.Fatal(err)
	}
	text, _, _ := strings.Cut(string(page), tablesBegin)
	want := text + tablesBegin + "\n" + loopsTable() + "\n" + writersTable(writingPackages(t))
	switch {
	case string(page) == want:
	case *update:
		if err := os.WriteFile(designPage, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	default:
		t.Error("core/state/DESIGN.md is outdated: go test ./core/daemon/features -run TestTablesAreCurrent -update")
	}
}

func loopsTable() string {
	var table strings.Builder
	table.WriteString("| loop | watches | during a recovery |\n|---|---|---|\n")
	for _, l := range allLoops() {
		watches, frozen := cmp.Or(cell(l.Watches), "only the time"), "stops"
		if slices.Equal(l.Watches, state.Kinds()) {
			watches = "all kinds"
		}
		if l.DuringRecovery {
			frozen = "**runs**"
		}
		fmt.Fprintf(&table, "| %s | %s | %s |\n", l.Name, watches, frozen)
	}
	return table.String()
}

func writersTable(packages map[core.Kind][]string) string {
	var table strings.Builder
	table.WriteString("| kind | loops that may write it | packages in `core` with code that writes it |\n|---|---|---|\n")
	loops := allLoops()
	for _, kind := range state.Kinds() {
		var names []string
		for i := range loops {
			if slices.Contains(loops[i].Writes, kind) {
				names = append(names, loops[i].Name)
			}
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", kind, cell(names), cell(packages[kind]))
	}
	return table.String()
}

// cell lists names once each, in order.
func cell[T ~string](names []T) string {
	var texts []string
	for _, name := range names {
		texts = append(texts, string(name))
	}
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), ", ")
}

var (
	kindConstant = regexp.MustCompile(`\b(Kind\w+) +Kind = "(\w+)"`)
	kindTable    = regexp.MustCompile(`(\w+) += register\(core\.(Kind\w+)`)
	// tableWrites find the uses of a table that write. The agent's publish takes the table as an argument.
	tableWrites = []*regexp.Regexp{
		regexp.MustCompile(`state\.(\w+)\.(?:Put|Delete)\(`), regexp.MustCompile(`publish\(a, state\.(\w+),`),
	}
)

// writingPackages reads from the source which packages write each kind. Commands and agents declare nothing.
func writingPackages(t *testing.T) map[core.Kind][]string {
	t.Helper()
	sources := readSources(t)
	constants, tables := map[string]core.Kind{}, map[string]core.Kind{}
	for _, found := range kindConstant.FindAllStringSubmatch(sources["."], -1) {
		constants[found[1]] = core.Kind(found[2])
	}
	for _, found := range kindTable.FindAllStringSubmatch(sources["state"], -1) {
		tables[found[1]] = constants[found[2]]
		if tables[found[1]] == "" {
			t.Errorf("the constant core.%s was not found", found[2])
		}
	}
	delete(sources, "state") // its documentation has an example
	packages := map[core.Kind][]string{}
	for dir, source := range sources {
		for _, write := range tableWrites {
			for _, found := range write.FindAllStringSubmatch(source, -1) {
				packages[tables[found[1]]] = append(packages[tables[found[1]]], dir)
			}
		}
	}
	return packages
}

// readSources returns the Go source of core by directory, without tests and their helper packages.
func readSources(t *testing.T) map[string]string {
	t.Helper()
	files, sources := os.DirFS(coreDir), map[string]string{}
	err := fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
		dir := path.Dir(name)
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(dir, "test") {
			return err
		}
		source, err := fs.ReadFile(files, name)
		sources[dir] += string(source)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}
