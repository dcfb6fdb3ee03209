package compose

import (
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// specsOf converts services as the source of an apply.
func specsOf(t *testing.T, o Options, services ...string) map[string]core.Spec {
	t.Helper()
	o.IsSource = true
	r, err := importFiles(t, "services:\n  "+strings.Join(services, "\n  ")+"\n", o)
	if err != nil {
		t.Fatal(err)
	}
	set, err := evaluate(r)
	if err != nil {
		t.Fatalf("%v\n%s", err, r.HCL)
	}

	specs := map[string]core.Spec{}
	for _, d := range set.Services {
		d.Spec.Names, d.Spec.Calls = nil, nil // they follow the list of services
		specs[d.Name] = d.Spec
	}
	return specs
}

func TestNewVersionRenamesNothing(t *testing.T) {
	const (
		db     = "db: {image: db, volumes: ['data:/db'], environment: {PASSWORD: one}}"
		web    = "web: {image: web, volumes: ['files:/files'], ports: ['80:80']}"
		worker = "worker: {image: web, volumes: ['files:/in']}"
		added  = "admin: {image: a, volumes: ['./data:/a', '/b/data', 'files:/c'], environment: {PASSWORD: two}}"
	)
	before := specsOf(t, Options{}, db, web, worker)
	existing := Options{Existing: before}

	for name, after := range map[string]map[string]core.Spec{
		"shuffled": specsOf(t, Options{}, worker, web, db),
		"added":    specsOf(t, existing, added, worker, db, web),
		"dropped":  specsOf(t, existing, db, web),
	} {
		for service, got := range after {
			if want, existed := before[service]; existed && !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %s changes: %v", name, service, spec.Diff(&want, &got, nil))
			}
		}
	}

	routes := specsOf(t, existing, "web: {image: web, ports: ['81:81', '80:80']}")["shop-web"].Routes
	if routes[0].Name != "shop-web" || routes[0].Listen != ":80" {
		t.Errorf("with a second port: %+v", routes)
	}
}

func TestAnotherNameOfAVolumeIsNoted(t *testing.T) {
	const db = "db: {image: db, volumes: ['data:/db']}"
	o := Options{IsSource: true, Existing: specsOf(t, Options{}, db)}

	for settings, isNoted := range map[string]bool{"": false, "name: feature": true} {
		r, err := importFiles(t, "services: {"+db+"}\nvolumes: {data: {"+settings+"}}\n", o)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(fmt.Sprint(r.Notes), "keeps the data of volume shop-db/data") != isNoted {
			t.Errorf("with %q: %v", settings, r.Notes)
		}
	}
}

func TestImageAddsPortsAndVolumes(t *testing.T) {
	image := core.Image{TCPPorts: []int{80, 7001}, Volumes: []string{"/cache", "/data"}}
	specs := specsOf(t, Options{Images: map[string]core.Image{"shop-web": image, "shop-many": image}},
		"web: {image: a, ports: ['80:80'], tmpfs: /cache, healthcheck: {test: 'curl -f http://localhost'}}",
		"many: {image: a, scale: 2}")

	web := specs["shop-web"]
	got := fmt.Sprintln(len(web.Ports), web.Routes[0].Name, web.Health[0].Type, web.Single, len(web.Volumes),
		web.Volumes[0].Path, len(specs["shop-many"].Volumes), specs["shop-many"].Rollout.KeepPrevious)
	if want := "2 shop-web command true 1 /data 0 0s\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestNotesFitAScreen(t *testing.T) {
	text := "services:\n"
	for i := range 44 {
		text += fmt.Sprintf("  s%d: {image: a, tty: true, attach: true, dns: 10.0.0.1, volumes: ['./d%[1]d:/d']}\n", i)
	}
	r, err := importFiles(t, text+"  last: {image: a, env_file: missing.env}\n", Options{})
	if err != nil {
		t.Fatal(err)
	}

	lines := r.NoteLines(false)
	if len(lines) > 10 || !strings.Contains(lines[1], "MISSING") || len(r.NoteLines(true)) != len(r.Notes)+len(ranks) {
		t.Errorf("%d notes:\n%s", len(r.Notes), strings.Join(lines, "\n"))
	}
}

func TestFilesInTheEncodingsOfEditors(t *testing.T) {
	wide := func(order binary.ByteOrder) func(string) []byte {
		return func(text string) []byte {
			data, _ := binary.Append(nil, order, utf16.Encode([]rune("\uFEFF"+text)))
			return data
		}
	}

	for name, encode := range map[string]func(string) []byte{
		"BOM":      func(text string) []byte { return []byte("\uFEFF" + text) },
		"UTF-16LE": wide(binary.LittleEndian), "UTF-16BE": wide(binary.BigEndian),
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			for file, text := range map[string]string{
				".env":      "COMPOSE_FILE=a.yaml:b.yaml\nTAG=2\n",
				"a.yaml":    "services:\n  web:\n    extends: {file: base.yaml, service: base}\n",
				"b.yaml":    "services:\n  web:\n    env_file: web.env\n",
				"base.yaml": "services:\n  base:\n    image: web:$TAG\n",
				"web.env":   "CITY=Köln\n",
				OverlayFile: "service \"shop-web\" {\n  count = 3\n}\n",
			} {
				check(os.WriteFile(file, encode(strings.ReplaceAll(text, "\n", "\r\n")), 0o600))
			}

			o := Options{Disk: machine, Name: "shop", IsSource: true}
			check(o.FindIn(".", ""))
			r, err := Import(t.Context(), o)
			check(err)
			sources, diags := spec.LoadText("a", r.HCL)
			check(spec.Error(diags.Extend(sources.Overlay(OverlayFile, spec.OverlayOptions{}))))
			set, diags := sources.Evaluate(spec.Options{})
			check(spec.Error(diags))

			d := set.Services[0]
			if got := fmt.Sprintln(d.Count, d.Spec.Artifact.Source, d.Spec.Env); got != "3 web:2 map[CITY:Köln]\n" {
				t.Errorf("got %q", got)
			}
		})
	}
}
