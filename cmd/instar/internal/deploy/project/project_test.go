package project_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/project"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// folder creates a folder with files. Files with the header of a binary are executable.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "My Shop")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		mode := os.FileMode(0o644)
		if content[0] == '\x7f' {
			mode = 0o755
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), mode); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The written declaration is valid, and starts the program in the folder.
func TestDeclarations(t *testing.T) {
	for name, c := range map[string]struct {
		files   map[string]string
		driver  string
		command string // in the declaration
		source  string
	}{
		"python": {map[string]string{"app.py": "x"}, "process", `["python3","-u","app.py"]`, ""},
		"venv": {
			map[string]string{"app.py": "x", ".venv/bin/python": "x"}, "process", `[".venv/bin/python","-u","app.py"]`, "",
		},
		"django": {
			map[string]string{"manage.py": "x", "app.py": "x"},
			"process",
			`["python3","manage.py","runserver","--noreload","127.0.0.1:${port.http}"]`, "",
		},
		"node": {
			map[string]string{"package.json": `{"scripts":{"start":"node lib/server.js --fast"}}`},
			"process",
			`["node","lib/server.js","--fast"]`, "",
		},
		"BOM": {
			map[string]string{"package.json": "\ufeff" + `{"scripts":{"start":"node a.js"}}`}, "process", `["node","a.js"]`, "",
		},
		"npm": {
			map[string]string{"package.json": `{"scripts":{"start":"next start && echo \"${x}\""}}`},
			"process",
			`["npm","start"]`, "",
		},
		"main": {
			map[string]string{"package.json": `{"main":"${odd}.js"}`, "${odd}.js": "x"}, "process", `["node","$${odd}.js"]`, "",
		},
		"binary": {map[string]string{"shop": "\x7fELF", "go.mod": "x"}, "process", `["./shop"]`, "shop"},
		"tools": {
			map[string]string{"shop": "\x7fELF", "package.json": `{"devDependencies":{}}`}, "process", `["./shop"]`, "shop",
		},
		"dockerfile": {
			map[string]string{"Dockerfile": "FROM a\nEXPOSE 1\nFROM b\nexpose 8080/tcp\n"}, "docker", "", "instar-my-shop",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t, c.files)
			programs, err := project.Detect(dir)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(dir, "instar.hcl")
			if err := project.Write(programs[0],
				project.Options{Name: project.NameOf(dir), Listen: "127.0.0.1:8080", File: file}); err != nil {
				t.Fatal(err)
			}
			sources, diags := spec.Load([]string{file})
			if diags.HasErrors() {
				t.Fatal(diags)
			}
			set, diags := sources.Evaluate(spec.Options{})
			if len(diags) > 0 {
				t.Fatal(diags)
			}
			s := set.Services[0]
			if s.Name != "my-shop" || s.Spec.Compute.Driver != c.driver || len(s.Spec.Routes) != 1 {
				t.Errorf("%+v", s)
			}
			want := filepath.Join(dir, c.source)
			if c.driver == "docker" {
				want = c.source
			}
			if s.Spec.Artifact.Source != want {
				t.Errorf("artifact %q, want %q", s.Spec.Artifact.Source, want)
			}
			config := "{}"
			if c.command != "" {
				config = `{"command":` + c.command + `}`
			}
			if got := string(s.Spec.Compute.Config); got != config {
				t.Errorf("config %s, want %s", got, config)
			}
			if c.driver == "docker" && s.Spec.Ports[0].Number != 8080 {
				t.Errorf("ports %+v", s.Spec.Ports)
			}
			before, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if err := project.Write(programs[0], project.Options{Name: "other", File: file}); !core.IsConflict(err) {
				t.Errorf("a file that exists: %v", err)
			}
			if after, err := os.ReadFile(file); err != nil || !slices.Equal(before, after) {
				t.Errorf("it was overwritten (%v)", err)
			}
		})
	}
}

func TestNothingToRun(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		code  core.Code
	}{
		"empty":     {nil, core.CodeNotFound},
		"not built": {map[string]string{"go.mod": "module x"}, core.CodeNotFound},
		"several":   {map[string]string{"a": "\x7fELF", "b": "\x7fELF"}, core.CodeInvalid},
		"broken":    {map[string]string{"package.json": "{"}, core.CodeInvalid},
	} {
		dir := folder(t, c.files)
		_, err := project.Detect(dir)
		if e, ok := core.AsError(err); !ok || e.Code != c.code || (e.Hint == "" && name != "broken") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
