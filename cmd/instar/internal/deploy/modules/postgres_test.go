package modules

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// postgresVersions has the digests of each version: of its files, and of the services that they declare. Never change
// the line of a released version.
var postgresVersions = map[int]string{
	1: "664cb64af1c7a112 e0a6d8edc385aed5",
	2: "bf98224d65b359ee 560c6baa5b3a7be8",
}

// call returns a call of the module. Its inputs are separated by semicolons.
func call(inputs string) string {
	return "module \"db\" {\nsource = \"./postgres\"\n" + strings.ReplaceAll(inputs, ";", "\n") + "\n}\n"
}

// evaluate returns the digests of the declared services.
func evaluate(t *testing.T, text string) (map[string]core.Digest, hcl.Diagnostics) {
	t.Helper()
	sources, diags := spec.LoadText("db.hcl", []byte(text))
	set, more := sources.Evaluate(spec.Options{})

	digests := map[string]core.Digest{}
	for _, d := range set.Services {
		digest, err := core.DigestJSON(d.Spec)
		must(t, err)
		digests[d.Name] = digest
	}
	return digests, diags.Extend(more)
}

func declare(t *testing.T, text string) map[string]core.Digest {
	t.Helper()
	digests, diags := evaluate(t, text)
	if len(diags) > 0 {
		t.Fatal([]*hcl.Diagnostic(diags))
	}
	return digests
}

const (
	one = `archive = true; ensembles = { pg = { postgres = 17 } }; `
	two = `archive = true; ensembles = { pg = { postgres = 17 }, b = { postgres = 17, recover = "pg", to = "latest" } }; `
)

// If only the second digest changes, an upgrade of instar would release the databases of all users.
func TestChangesNeedANewVersion(t *testing.T) {
	m, err := Find("postgres")
	must(t, err)
	services, err := core.DigestJSON([]map[string]core.Digest{
		declare(t, call(two+`serve = "pg"`)), declare(t, call(one+`serve = "pg"; image = "pg:1"; prefix = "shop"`)),
	})
	must(t, err)

	if got := digest(m.formatSum())[:16] + " " + digest([]byte(services))[:16]; got != postgresVersions[m.Version] {
		t.Errorf("version %d has changed to %q", m.Version, got)
	}
}

func TestEditsReleaseOnlyTheirServices(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{one + `serve = "pg"`, two + `serve = "pg"`, "b-1 b-2 b-3"},
		{two + `serve = "pg"`, two + `serve = "b"`, "db"},
		{one + `serve = "pg"`, one + `serve = "pg"; parameters = { work_mem = "8MB" }`, "pg-1 pg-2 pg-3"},
		{one + `serve = "pg"`, one + `serve = "pg"; retention_days = 30`, "pg-1 pg-2 pg-3"},
		{two + `serve = "pg"`, two + `serve = "pg"; service "b" { grace = "1m" }`, "b-1 b-2 b-3"},
	} {
		before, after := declare(t, call(c.before)), declare(t, call(c.after))
		maps.DeleteFunc(after, func(name string, digest core.Digest) bool { return before[name] == digest })
		if got := strings.Join(slices.Sorted(maps.Keys(after)), " "); got != c.want {
			t.Errorf("%s releases %q, want %q", c.after, got, c.want)
		}
	}
}

func TestWrongInputsAreRefused(t *testing.T) {
	entry := func(text string) string { return `serve = "pg"; ensembles = { pg = { ` + text + ` } }` }
	for _, c := range [][2]string{
		{one + `serve = "gp"`, "must name an entry"},
		{one + `serve = "pg"; retention_days = 0`, "at least 1"},
		{one + `serve = "pg"; parameters = { max_connections = 9 }`, "would ignore it"},
		{one + `serve = "pg"; parameters = { archive_command = "true" }`, "The module itself sets"},
		{entry(`postgres = 17.2`), "major version"},
		{entry(`postgres = 17, recovr = "a"`), "can have only"},
		{entry(`postgres = 17, recover = "a"`), "both recover and to"},
		{entry(`postgres = 17, recover = "pg", to = "latest"`), "from itself"},
		{entry(`postgres = 17, etcd_api = 4`), "2 or 3"},
	} {
		if _, diags := evaluate(t, call(c[0])); !strings.Contains(diags.Error(), c[1]) {
			t.Errorf("%s: got %v, want %q", c[0], diags, c[1])
		}
	}
}

func TestExampleIsValid(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("../../../../..", "examples/postgres/db.hcl"))
	must(t, err)
	declare(t, strings.Replace(string(text), "./modules/", "./", 1))
}
