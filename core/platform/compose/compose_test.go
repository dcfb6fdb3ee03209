package compose

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/instarhq/instar/core/platform/compose/localdisk"
)

var machine = disk{localdisk.Disk{}}

// importFiles imports the project shop from an archive, whose comment is compose.yaml.
func importFiles(t *testing.T, archive string, o Options) (*Result, error) {
	t.Helper()
	a := txtar.Parse([]byte(archive))
	a.Files = append(a.Files, txtar.File{Name: "compose.yaml", Data: a.Comment})
	t.Chdir(t.TempDir())
	err := txtar.Write(a, ".")
	if err != nil {
		t.Fatal(err)
	}
	o.Disk = machine
	o.Files, o.Out, o.Name = Find(machine, "."), ".", "shop"
	return Import(t.Context(), o)
}

// Each file of testdata is a project. Its part "want" has texts of the declaration or of the notes, one a line; those
// after a ! must not occur.
func TestProjects(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || files == nil {
		t.Fatal("no files:", err)
	}
	for _, file := range files {
		archive := machine.readSmall(file)
		t.Run(filepath.Base(file), func(t *testing.T) {
			r, err := importFiles(t, archive, Options{})
			if err != nil {
				t.Fatal(err)
			}
			_, err = evaluate(r)
			if err != nil {
				t.Error(err)
			}
			got := strings.Join(strings.Fields(string(r.HCL)+fmt.Sprint(r.Notes)), " ")
			for line := range strings.Lines(machine.readSmall("want")) {
				text, isUnwanted := strings.CutPrefix(strings.TrimSpace(line), "! ")
				if strings.Contains(got, text) == isUnwanted {
					t.Errorf("want %s", line)
				}
			}
			if t.Failed() {
				t.Log(string(r.HCL))
			}
			compareTexts(t, Find(machine, ".")...)
			wantSameFromWindows(t, r)
		})
	}
}

func wantSameFromWindows(t *testing.T, want *Result) {
	t.Helper()
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".yaml") && !strings.HasSuffix(file, ".env") {
			return err
		}
		return os.WriteFile(file, []byte("\uFEFF"+strings.ReplaceAll(machine.readSmall(file), "\n", "\r\n")), 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := Import(t.Context(), Options{Disk: machine, Files: Find(machine, "."), Out: ".", Name: "shop"})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("another result with a BOM and CRLF: %v", err)
	}
}

func TestBrokenFileNamesItsLine(t *testing.T) {
	const web = "services:\n  web:\n    image: web\n"
	for text, want := range map[string]string{
		"":                                 ":1: not a compose file",
		"- a\n":                            ":1: not a compose file",
		"services: 3\n":                    ":1: services",
		"services: {}\n":                   ":1: services: there is no service",
		web + "  db:\n":                    ":4: services.db",
		web + "  db: {user: a}\n":          ":4: services.db: it has neither image nor build",
		web + "   user: a\n":               ":4: invalid yaml",
		web + "\tuser: a\n":                "replace the tabs",
		web + "    user: *none\n":          ":4: invalid yaml",
		web + "    image: again\n":         "line 4",
		web + "    ports: 80\n":            ":4: services.web.ports",
		web + "    ports: ['80:http']\n":   ":4: services.web.ports",
		web + "    ports: ['${P:?}:80']\n": "set P in .env",
		web + "    links: a\n":             ":4: services.web.links: services.web.links must be a list",
		web + "    command: {a: b}\n":      ":4: services.web.command",
		web + "    command: a 'b\n":        ":4: services.web.command",
		web + "    command: a ${b\n":       ":4: services.web.command",
		web + "    mem_limit: much\n":      ":4: services.web.mem_limit",
		web + "    extends: none\n":        ":4: services.web.extends",
		web + "    extends: web\n":         ":4: services.web.extends",
		web + "    depends_on: [db]\n":     `:4: services.web.depends_on: no service named "db"`,
		web + "    depends_on: [web]\n":    "wait for each other",
		web + "    secrets: [a]\n":         `:4: services.web.secrets: no secret named "a"`,
		web + "include: [none.yaml]\n":     ":4: include",
		web + "include: [compose.yaml]\n":  ":4: include",
		web + "x-a: &a [*a, *a, *a, *a]\n": "compose.yaml:4",
		web + "  db: &db {<<: *db}\n":      ":4: the anchor db contains itself",
		web + "  db: &db {dns: *db}\n":     ":4: the anchor db contains itself",
		web + "  1: {}\n":                  ":4: the key 1 is not a text",
		web + "-- .env --\nA=1\nB=a${\n":   ".env:2:",
		web + "-- .env --\nA=1\nB C=2\n":   ".env: line 2",
	} {
		_, err := importFiles(t, text, Options{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// The open router would get the requests for /admin.
func TestLostGuardLeavesNoRoute(t *testing.T) {
	const guard = "routers.admin.middlewares=g middlewares.g."
	for labels, hasRoutes := range map[string]bool{
		guard + "ipwhitelist.sourcerange=10.0.0.0/8":                                       true,
		guard + "ipallowlist.sourcerange=$UNSET":                                           false,
		guard + "digestauth.users=a":                                                       false,
		guard + "plugin.bouncer.enabled=true":                                              false,
		guard + "chain.middlewares=sso@file":                                               false,
		guard + "headers.allowedhosts=a.example":                                           false,
		guard + "ipallowlist.sourcerange=::1 middlewares.g.ipallowlist.ipstrategy.depth=2": false,
		guard + "ipallowlist.sourcerange=::1 routers.admin.rule=Host(`a.example`)":         false,
		guard + "ipallowlist.sourcerange=::1 routers.admin.rule=PathPrefix(`/admin`)":      false,
		guard + "ipallowlist.sourcerange=::1 routers.admin.rule=PathRegexp(`admin`)":       false,
		"routers.admin.middlewares[0]=sso@file":                                            false,
		"routers.admin.middleware=sso":                                                     false,
		"routers.admin.middlewares=sso@file":                                               false,
		"routers.admin.tls.options=mutual@file":                                            false,
	} {
		text := "services:\n  web:\n    image: web\n    labels:\n"
		const rules = "routers.a.rule=Host(`a.example`) routers.admin.rule=Host(`a.example`)&&PathPrefix(`/admin`) "
		for label := range strings.FieldsSeq(rules + labels) {
			text += "      - traefik.http." + label + "\n"
		}
		r, err := importFiles(t, text, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(r.HCL), `route "`) != hasRoutes ||
			strings.Contains(fmt.Sprint(r.Notes), "NO ROUTE") == hasRoutes {
			t.Errorf("%s gives\n%s", labels, r.HCL)
		}
	}
}

// A real shell must pass on the password unchanged, wherever it stands in a script.
func TestScriptGetsItsPassword(t *testing.T) {
	const password = `a b'"$x*`
	r, err := importFiles(t, `services:
  web:
    image: web
    command: [sh, -c, "# it's a comment\nprintf '%s|' ${PASSWORD}1 \"${PASSWORD}2\" '${PASSWORD}3'"]
    healthcheck: {test: [CMD, printf, "%s|", "${PASSWORD}1", "${PASSWORD}${N:-2}", "${PASSWORD}3"]}
`, Options{Variables: map[string]string{"PASSWORD": password}})
	if err != nil {
		t.Fatal(err)
	}
	set, err := evaluate(r)
	if err != nil {
		t.Fatal(err)
	}
	s := set.Services[0].Spec
	for _, words := range [][]string{programOf(t, s), s.Health[0].Command} {
		words = each(words, func(word string) string { return withSecrets(r, word) })
		command := exec.Command(words[0], words[1:]...)
		for name, value := range s.Env {
			command.Env = append(command.Env, name+"="+withSecrets(r, value))
		}
		out, err := command.Output()
		if string(out) != fmt.Sprintf("%s1|%[1]s2|%[1]s3|", password) {
			t.Errorf("%q prints %q: %v", words, out, err)
		}
	}
}
