package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// memory is a Repository.
type memory struct{ fstest.MapFS }

// commitOf returns a repository whose folder shop has the files of an archive. Its comment is compose.yaml.
func commitOf(archive string) memory {
	a := txtar.Parse([]byte(archive))
	files := fstest.MapFS{"shop/compose.yaml": {Data: a.Comment, Mode: 0o644}}
	for _, f := range a.Files {
		files[path.Join("shop", f.Name)] = &fstest.MapFile{Data: f.Data, Mode: 0o644}
	}
	return memory{files}
}

func (m memory) Mode(name string) (fs.FileMode, error) {
	info, err := m.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Mode(), nil
}

func (m memory) List(dir string) (names []string, _ error) {
	entries, err := m.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (m memory) ListFiles(dir string) ([]string, error) { return m.List(dir) }

func sourceWith(directory string, variables map[string]string) *core.Source {
	return &core.Source{Name: "shop", Spec: core.SourceSpec{
		Path: "shop", Variables: variables, Compose: &core.ComposeSpec{Name: "shop", Directory: directory},
	}}
}

// setOf converts and evaluates a project.
func setOf(t testing.TB, p *Project) (core.Set, error) {
	t.Helper()
	variables, err := p.Convert(t.Context())
	if err != nil {
		return core.Set{}, err
	}
	sources, diags := p.Load(Last)
	if diags.HasErrors() {
		return core.Set{}, diags
	}
	set, diags := sources.Evaluate(spec.Options{Variables: variables})
	if diags.HasErrors() {
		return set, fmt.Errorf("%s: %w", p.Locate(diags[0].Subject), diags)
	}
	return set, nil
}

func setOfCommit(t testing.TB, repository Repository, source *core.Source, existing *core.Set) (core.Set, error) {
	t.Helper()
	p, checkout, err := OpenCommit(repository, source)
	defer checkout.Close()
	if err != nil {
		return core.Set{}, err
	}
	if existing != nil {
		p.Options.Existing = specsByName(existing)
	}
	return setOf(t, p)
}

func specsByName(set *core.Set) map[string]core.Spec {
	specs := map[string]core.Spec{}
	for _, d := range set.Services {
		specs[d.Name] = d.Spec
	}
	return specs
}

func reasonsOf(err error) []string {
	if refusal, is := errors.AsType[*RefusalError](err); is {
		return refusal.Reasons
	}
	return []string{err.Error()}
}

// The manual has a table whose first column quotes a part of each refusal.
func refusalsOfTheManual(t *testing.T) (parts []string) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/services/git-compose.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| the error says |")
	for line := range strings.Lines(table) {
		if rest, is := strings.CutPrefix(line, "| \""); is {
			part, _, _ := strings.Cut(rest, "\" |")
			parts = append(parts, part)
		}
	}
	return parts
}

func TestCommitGivesTheSetOfAFolderOrAListedRefusal(t *testing.T) {
	listed := refusalsOfTheManual(t)
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil {
		t.Fatal(err)
	}

	var compared int
	for _, file := range files {
		archive := machine.readSmall(file)
		t.Run(filepath.Base(file), func(t *testing.T) {
			if _, err := importFiles(t, archive, Options{}); err != nil { // it writes the files
				t.Fatal(err)
			}
			dir, _ := machine.Abs(".")
			options := Options{Disk: machine, Files: Find(machine, "."), Out: ".", Name: "shop", IsSource: true}
			byHand := &Project{Options: options}
			if machine.isFile(OverlayFile) {
				byHand.Overlay = OverlayFile
			}
			want, wantErr := setOf(t, byHand)

			got, err := setOfCommit(t, commitOf(archive), sourceWith(dir, nil), &want)
			if err == nil {
				compared++
				if wantErr != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("the commit gives\n%+v\nand the folder\n%+v, %v", got, want, wantErr)
				}
				return
			}
			for _, reason := range reasonsOf(err) {
				t.Log(reason)
				isListed := slices.ContainsFunc(listed, func(part string) bool { return strings.Contains(reason, part) })
				if !isListed || !strings.HasPrefix(reason, "shop/") {
					t.Errorf("the manual does not list this refusal, or it has no place: %s", reason)
				}
			}
		})
	}
	if compared < 4 {
		t.Errorf("only %d projects were not refused", compared)
	}
}

const webService = "services:\n  web:\n    image: web\n"

func TestRefusalOfACommitNamesItsPlace(t *testing.T) {
	const ofWeb = "shop/compose.yaml:4: services.web."
	listed := refusalsOfTheManual(t)
	for archive, want := range map[string]string{
		webService + "    build: .\n":                                           "shop/compose.yaml:4: ",
		webService + "include: [other.yaml]\n":                                  "shop/compose.yaml:4: include",
		webService + "    extends: {file: other.yaml, service: a}\n":            ofWeb + "extends.file",
		webService + "    env_file: local.env\n":                                ofWeb + "env_file",
		webService + "    environment: {URL: $DATABASE_URL}\n":                  ofWeb + "environment.URL",
		webService + "    command: [run, --password, $P]\n":                     ofWeb + "command",
		webService + "    hostname: $HOST\n":                                    ofWeb + "hostname",
		webService + "    volumes: [~/data:/data]\n":                            ofWeb + "volumes",
		webService + "    volumes: [./data:/data]\n":                            "Set directory",
		webService + "    volumes: [./www:/www]\n-- www/index.html --\nhello\n": "Add :ro",

		webService + "    environment:\n      A: b\n      DB_PASSWORD: hunter2hunter2\n":          "shop/compose.yaml:6: ",
		webService + "    environment:\n      DB_PASSWORD: ${P:-hunter2hunter2}\n":                "shop/compose.yaml:5: ",
		webService + "    environment: [DB_PASSWORD]\n-- .env --\n\nDB_PASSWORD=hunter2hunter2\n": "shop/.env:2: ",
		webService + "    env_file: a.env\n-- a.env --\nURL=postgres://a:hunter2hunter2@db/a\n":   "shop/a.env:1: ",
		webService + "    environment: [URL]\n-- .env --\nURL=postgres://a:${P}@db/a\n":           "shop/.env:1: ",
		webService + "    volumes: [./tls.key:/k.key:ro]\n-- tls.key --\nhunter2hunter2\n":        "shop/compose.yaml:4: ",
	} {
		_, err := setOfCommit(t, commitOf(archive), sourceWith("", nil), nil)
		if err == nil {
			t.Errorf("not refused:\n%s", archive)
			continue
		}
		all := strings.Join(reasonsOf(err), "\n")
		isListed := slices.ContainsFunc(listed, func(part string) bool { return strings.Contains(all, part) })
		if !strings.Contains(all, want) || strings.Contains(all, "hunter2") || !isListed {
			t.Errorf("%s\ngives %s\nwant %s, no password, and a row in the manual", archive, all, want)
		}
	}
}

func TestMissingPasswordOfACommitIsNeverEmpty(t *testing.T) {
	for _, text := range []string{
		"    environment: {DB_PASSWORD: '${DB_PASSWORD}'}\n",
		"    environment: {DB_PASSWORD: '${DB_PASSWORD:-}'}\n",
		"    environment: {DB_PASSWORD: '${DB_PASSWORD:?}'}\n",
		"    environment: [DB_PASSWORD]\n",
		"    environment: [DB_PASSWORD]\n-- .env --\nDB_PASSWORD=\n",
		"    env_file: db.env\n-- db.env --\nDB_PASSWORD=\n",
		"    environment: {URL: 'postgres://a:${DB_PASSWORD:-}@db/a'}\n",
		"    entrypoint: [run, --password, '${DB_PASSWORD}']\n",
	} {
		p, _, err := OpenCommit(commitOf(webService+text), sourceWith("", nil))
		if err == nil {
			_, err = p.Convert(t.Context())
		}
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		missing, _ := core.AsError(p.Conversion.RefuseMissingSecrets(func(string) bool { return false }))
		if missing == nil || !strings.Contains(missing.Hint, "instar secret set shop-db-password -service shop-web") {
			t.Errorf("%s: %+v\n%s", text, missing, p.Conversion.HCL)
		}
	}

	consent := sourceWith("", map[string]string{"DB_PASSWORD": ""})
	set, err := setOfCommit(t, commitOf(webService+"    environment: [DB_PASSWORD]\n"), consent, nil)
	if err != nil || len(set.Secrets) > 0 {
		t.Errorf("with the consent of the source: %+v, %v", set.Secrets, err)
	}
}

func TestBoundFolderOfACommitBecomesConfigs(t *testing.T) {
	repository := commitOf(webService + "    volumes: [./www:/www:ro, ./data:/data]\n" +
		"-- www/index.html --\nhello\n-- www/a/index.html --\nbye\n-- www/empty.txt --\n-- data/.gitkeep --\n")
	repository.MapFS["shop/www/run.sh"] = &fstest.MapFile{Data: []byte("#!/bin/sh\n"), Mode: 0o755}
	set, err := setOfCommit(t, repository, sourceWith("/srv/shop", nil), nil)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	web := set.Services[0].Spec
	for _, m := range web.Mounts {
		config := first(set.Configs, func(c core.Config) bool { return c.Name == m.Config })
		got = append(got, fmt.Sprintf("%s %o %q", m.Path, cmp.Or(m.Mode, 0o444), config.Data))
	}
	want := []string{
		`www/a/index.html 444 "bye\n"`, `www/empty.txt 444 ""`, `www/index.html 444 "hello\n"`,
		`www/run.sh 555 "#!/bin/sh\n"`,
	}
	if !slices.Equal(got, want) || len(web.Volumes) != 1 || web.Volumes[0].Source != "/srv/shop/data" {
		t.Errorf("mounts %q, volumes %+v", got, web.Volumes)
	}
}

func TestInputsChangeOnlyWithTheFilesOfTheProject(t *testing.T) {
	const archive = webService + "    volumes: [./www:/www:ro]\n-- www/index.html --\nhello\n" +
		"-- compose.instar.hcl --\nservice \"shop-web\" { env = { A = file(\"../a.txt\") } }\n-- ../a.txt --\na\n"
	p, checkout, err := OpenCommit(commitOf(archive), sourceWith("", nil))
	if err == nil {
		_, err = setOf(t, p)
	}
	if err != nil {
		t.Fatal(err)
	}
	inputs := checkout.Inputs()

	for file, counts := range map[string]bool{
		"README.md": false, "shop/README.md": false, "blog/compose.yaml": false,
		"a.txt": true, "shop/.env": true, "shop/compose.override.yaml": true, "shop/www/new.html": true,
		"shop/www/index.html": true, "shop/compose.instar.hcl": true,
	} {
		next := commitOf(archive)
		next.MapFS[file] = &fstest.MapFile{Data: []byte("other"), Mode: 0o644}
		if differs := DigestInputs(next, inputs) != inputs.Digest; differs != counts {
			t.Errorf("a change of %s counts: %v", file, differs)
		}
	}
}

func TestCommitThatMultipliesItselfIsRefused(t *testing.T) {
	lines := func(n int, line func(i int) string) string {
		var all strings.Builder
		for i := range n {
			all.WriteString(line(i) + "\n")
		}
		return all.String()
	}
	large := strings.Repeat("x", 500_000)
	for name, archive := range map[string]string{
		"variables of .env": webService + "-- .env --\nV0=xxxxxxxx\n" +
			lines(60, func(i int) string { return fmt.Sprintf("V%d=${V%d}${V%[2]d}", i+1, i) }),
		"a large variable": webService + "    command: " + strings.Repeat("$V", 2000) + "\n-- .env --\nV=" + large,
		"a large alias":    "x-a: &a " + large + "\nx-b: [" + strings.Repeat("*a,", 5000) + "]\n" + webService,
		"nested aliases": "x-0: &a0 [x, x]\n" +
			lines(40, func(i int) string { return fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]", i+1, i) }) + webService,
		"nested defaults": webService + "    command: " + strings.Repeat("${A:-", 50_000) + strings.Repeat("}", 50_000),
		"ranges of ports": webService + "    ports: [" + strings.Repeat("'1-65535:1-65535',", 1000) + "]\n",
		"volumes_from": "services:\n  s0: {image: a, volumes: [/a]}\n  s1: {image: a}\n" + lines(100, func(i int) string {
			return fmt.Sprintf("  s%d: {image: a, volumes_from: [s%d, s%d]}", i+2, i+1, i)
		}),
		"many services": "services:\n" + lines(1000, func(i int) string { return fmt.Sprintf("  s%d: {image: a}", i) }),
		"many jobs": webService + "jobs:\n  base: {image: a, command: " + large + "}\n" +
			lines(1000, func(i int) string { return fmt.Sprintf("  j%d: {extends: base}", i) }),
		"many files": webService + "    volumes:\n" +
			lines(3000, func(i int) string { return fmt.Sprintf("      - ./f%d.conf:/f%[1]d.conf", i) }),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := setOfCommit(t, commitOf(archive), sourceWith("/srv/shop", nil), nil)
			if !errors.Is(err, ErrTooLarge) {
				t.Errorf("%.300v", cmp.Or(err, errors.New("it passes")))
			}
		})
	}
}
