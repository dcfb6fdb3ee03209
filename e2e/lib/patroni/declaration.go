package patroni

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Declaration is the team's own file, db.hcl. Its values are HCL.
type Declaration struct {
	Inputs    map[string]string
	Ensembles map[string]string // the text between the braces of each entry
	Overlays  string
}

func firstDeclaration() Declaration {
	return Declaration{
		Inputs:    map[string]string{"source": `"./modules/postgres"`, "serve": `"pg"`},
		Ensembles: map[string]string{"pg": "postgres = 17"},
	}
}

// Recovery returns the entry of an ensemble that recovers another one.
func Recovery(source, to string) string {
	return fmt.Sprintf("postgres = 17, recover = %q, to = %q", source, to)
}

// Declare writes the site's Declaration into db.hcl.
func (s *Site) Declare() error {
	lines := []string{`module "db" {`}
	for _, name := range slices.Sorted(maps.Keys(s.Inputs)) {
		lines = append(lines, name+" = "+s.Inputs[name])
	}

	lines = append(lines, "ensembles = {")
	for _, name := range slices.Sorted(maps.Keys(s.Ensembles)) {
		lines = append(lines, name+" = { "+s.Ensembles[name]+" }")
	}
	return s.Write("db.hcl", strings.Join(append(lines, "}", s.Overlays, "}\n"), "\n"))
}

// Secret returns the path of a file in the operator's folder ~/secrets.
func (s *Site) Secret(name string) string { return filepath.Join(s.Dir, "secrets", name) }

// WriteSecret writes such a file.
func (s *Site) WriteSecret(name, text string) error {
	return os.WriteFile(s.Secret(name), []byte(text), 0o600)
}
