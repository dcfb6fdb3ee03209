// Package project finds out how to start the program in a folder, and writes a first declaration for it.
package project

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/dockerfile"
	"github.com/instarhq/instar/sdk/textfile"
)

// portHere is a placeholder for the port of the instance in a command. The declaration has an expression instead.
const portHere = "\x00port\x00"

// Program is a program in a folder, and how to start it.
type Program struct {
	What    string   `json:"what"`   // for people: "a Node.js program (package.json)"
	Driver  string   `json:"driver"` // process or docker
	Path    string   `json:"path"`   // the artifact: a folder or a binary; the folder with the Dockerfile
	Command []string `json:"-"`      // nil: the image's own
	Port    int      `json:"port,omitempty"`
	Notes   []string `json:"-"` // comments beside the command
}

// detectors run in this order. Each returns nil if the folder has no program of its kind.
var detectors = []func(dir string) (*Program, error){dockerImage, django, node, python, binary}

// Detect finds the programs of a folder, the preferred one first. If path is a binary, it returns only that.
func Detect(path string) ([]Program, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if !isBinary(path) {
			return nil, core.Errorf(core.CodeInvalid, "%s is neither a folder nor an executable binary", path)
		}
		return []Program{ofBinary(path)}, nil
	}
	var out []Program
	for _, detect := range detectors {
		p, err := detect(path)
		if err != nil {
			return nil, err
		}
		if p != nil {
			out = append(out, *p)
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	notFound := core.Errorf(core.CodeNotFound,
		"%s has no program that instar init recognises: no binary, package.json, manage.py, app.py, main.py, "+
			"server.py or Dockerfile", path)
	if has(path, "go.mod") {
		return nil, notFound.WithHint("build the program first (go build -o app .), then repeat the command")
	}
	return nil, notFound.WithHint(
		"name the folder or binary: instar init PATH; docs/reference/spec.md shows how to write a declaration")
}

func has(dir, name string) bool {
	info, err := os.Stat(filepath.Join(dir, name))
	return err == nil && info.Mode().IsRegular()
}

func django(dir string) (*Program, error) {
	if !has(dir, "manage.py") {
		return nil, nil //nolint:nilnil // there is none
	}
	return &Program{
		What: "a Django project (manage.py)", Driver: "process", Path: dir,
		Command: []string{interpreter(dir), "manage.py", "runserver", "--noreload", "127.0.0.1:" + portHere},
		Notes: []string{
			"This is Django's server for development. In production, use one such as gunicorn:",
			`command = ["gunicorn", "--bind", "127.0.0.1:${port.http}", "PROJECT.wsgi"]`,
		},
	}, nil
}

func python(dir string) (*Program, error) {
	for _, file := range []string{"app.py", "main.py", "server.py"} {
		if has(dir, file) && !has(dir, "manage.py") {
			return &Program{
				What: "a Python program (" + file + ")", Driver: "process", Path: dir,
				Command: []string{interpreter(dir), "-u", file},
				Notes:   []string{"The program must listen on the port in the environment variable PORT."},
			}, nil
		}
	}
	return nil, nil //nolint:nilnil // there is none
}

// interpreter is the Python of the folder's virtual environment, or else that of the machine.
func interpreter(dir string) string {
	for _, environment := range []string{".venv", "venv"} {
		if has(dir, environment+"/bin/python") {
			return environment + "/bin/python"
		}
	}
	return "python3"
}

// plainNode is a start script that needs no shell.
var plainNode = regexp.MustCompile(`^node( [A-Za-z0-9_./=:@-]+)+$`)

func node(dir string) (*Program, error) {
	data, err := textfile.Read(filepath.Join(dir, "package.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // there is none
	}
	if err != nil {
		return nil, err
	}
	var manifest struct {
		Main    string            `json:"main"`
		Scripts map[string]string `json:"scripts"`
	}
	if err := json.Unmarshal(data, &manifest); err != nil {
		return nil, core.Errorf(core.CodeInvalid, "%s: %w", filepath.Join(dir, "package.json"), err)
	}
	p := &Program{
		What: "a Node.js program (package.json)", Driver: "process", Path: dir,
		Notes: []string{"The program must listen on the port in the environment variable PORT."},
	}
	switch start := strings.TrimSpace(manifest.Scripts["start"]); {
	case plainNode.MatchString(start):
		p.Command = strings.Fields(start)
		return p, nil
	case start != "":
		p.Command = []string{"npm", "start"}
		return p, nil
	}
	for _, file := range []string{manifest.Main, "server.js", "index.js", "app.js"} {
		if file != "" && has(dir, file) {
			p.Command = []string{"node", file}
			return p, nil
		}
	}
	return nil, nil //nolint:nilnil // a library, or the tools of another program
}

// binary finds the one executable binary of a folder.
func binary(dir string) (*Program, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []string
	for _, e := range entries {
		if isBinary(filepath.Join(dir, e.Name())) {
			found = append(found, e.Name())
		}
	}
	switch len(found) {
	case 0:
		return nil, nil //nolint:nilnil // there is none
	case 1:
		p := ofBinary(filepath.Join(dir, found[0]))
		return &p, nil
	}
	return nil, core.Errorf(core.CodeInvalid, "%s has several binaries: %s", dir, strings.Join(found, ", ")).
		WithHint("name the one to run: instar init %s", filepath.Join(dir, found[0]))
}

func ofBinary(path string) Program {
	name := filepath.Base(path)
	return Program{
		What: "a binary (" + name + ")", Driver: "process", Path: path, Command: []string{"./" + name},
		Notes: []string{
			"The program must listen on the port in the environment variable PORT. A program with a flag for the " +
				"port gets it like this:",
			`command = ["./` + name + `", "-listen", "127.0.0.1:${port.http}"]`,
		},
	}
}

// isBinary reports whether a file is a program in the format of this system.
func isBinary(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0 {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // it was only read
	magic := make([]byte, 4)
	n, err := f.Read(magic)
	return err == nil && bytes.Equal(magic[:n], []byte("\x7fELF"))
}

func dockerImage(dir string) (*Program, error) {
	data, err := textfile.ReadBytes(filepath.Join(dir, "Dockerfile"), textfile.MaxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // there is none
	}
	if err != nil {
		return nil, err
	}
	p := &Program{What: "an image (Dockerfile)", Driver: "docker", Path: dir}
	if port := exposedPort(string(data)); port != "" {
		p.Port, err = strconv.Atoi(port)
		if err != nil || p.Port < 1 || p.Port > 65535 {
			return nil, core.Errorf(core.CodeInvalid, "%s: EXPOSE %s is not a port", filepath.Join(dir, "Dockerfile"), port)
		}
	}
	return p, nil
}

var exposed = regexp.MustCompile(`(?mi)^\s*EXPOSE\s+([0-9]+)`)

// exposedPort returns the first TCP port of the image's last EXPOSE that has one; empty: none.
func exposedPort(text string) string {
	if file, err := dockerfile.Parse(text, dockerfile.Options{}); err == nil {
		for _, words := range slices.Backward(file.Exposed) {
			for _, word := range words {
				if ports := strings.TrimSuffix(strings.ToLower(word), "/tcp"); !strings.Contains(ports, "/") {
					first, _, _ := strings.Cut(strings.ReplaceAll(ports, ":", "-"), "-")
					return first
				}
			}
		}
	}

	// The number of another stage is a better guess than none.
	if ports := exposed.FindAllStringSubmatch(text, -1); len(ports) > 0 {
		return ports[len(ports)-1][1]
	}
	return ""
}
