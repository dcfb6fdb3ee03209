package compose

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

var collection = flag.String("collection", "../../../e2e/testdata/compose",
	"a folder with compose files, which are imported but never run")

// evaluate writes the declaration, and returns its set with the examples for required variables.
func evaluate(r *Result) (core.Set, error) {
	err := os.WriteFile(r.File, r.HCL, 0o600)
	if err != nil {
		return core.Set{}, err
	}
	sources, diags := spec.Load([]string{r.File})
	if diags.HasErrors() {
		return core.Set{}, diags
	}
	set, diags := sources.Evaluate(spec.Options{Variables: r.Required})
	return set, spec.Error(diags)
}

// withSecrets returns a text as an instance gets it.
func withSecrets(r *Result, text string) string {
	for _, s := range r.Secrets {
		text = strings.ReplaceAll(text, core.SecretPlaceholder(s.Name), s.Value)
	}
	return strings.ReplaceAll(text, "$${", "${")
}

// programOf returns the entrypoint and the command.
func programOf(t *testing.T, s core.Spec) []string {
	t.Helper()
	var config struct{ Entrypoint, Command []string }
	err := json.Unmarshal(s.Compute.Config, &config)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(config.Entrypoint, config.Command)
}

// Each file must validate, and give its containers the texts that compose-go computes without the import.
func TestCollection(t *testing.T) {
	var total, valid int
	var slowest time.Duration
	err := filepath.WalkDir(*collection, func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "ml") || !strings.Contains("\n"+machine.readSmall(file), "\nservices:") {
			return err
		}
		total++
		began := time.Now()
		r, err := Import(t.Context(), Options{Disk: machine, Files: []string{file}, Out: t.TempDir(), Name: "app"})
		if err == nil {
			_, err = evaluate(r)
		}
		slowest = max(slowest, time.Since(began))
		if err != nil {
			t.Errorf("%s: %v", file, err)
			return nil
		}
		valid++
		compareTexts(t, file)
		return nil
	})
	if err != nil || total == 0 {
		t.Fatal("no files:", err)
	}
	t.Logf("%d of %d files validate; the slowest takes %s", valid, total, slowest)
}

// compareTexts gives each variable without a default a value, and imports again.
func compareTexts(t *testing.T, files ...string) {
	t.Helper()
	file := files[0]
	o := Options{Disk: machine, Files: files, Out: t.TempDir(), Name: "app", Variables: map[string]string{}}
	in, err := load(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for _, ref := range in.all {
		if isUnset(ref) {
			o.Variables[ref.name] = fmt.Sprintf("v%x", crc32.ChecksumIEEE([]byte(ref.name)))
		}
	}
	maps.Copy(in.env, o.Variables)
	want, err := loader.LoadWithContext(t.Context(),
		types.ConfigDetails{
			WorkingDir: in.project.WorkingDir, ConfigFiles: types.ToConfigFiles(o.Files), Environment: in.env,
		},
		func(o *loader.Options) {
			o.SkipValidation, o.SkipConsistencyCheck = true, true
			o.SetProjectName("app", true)
		})
	if err != nil {
		t.Logf("%s is not compared, because Compose refuses it: %.80s", file, err)
		return
	}
	r, err := Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	set, err := evaluate(r)
	if err != nil {
		t.Errorf("%s with variables: %v", file, err)
	}
	for _, s := range r.Secrets {
		if isDistinctive(s.Value) && strings.Contains(string(r.HCL)+fmt.Sprint(r.Notes), s.Value) {
			t.Errorf("%s: the output has the password %q", file, s.Value)
		}
	}
	for name, s := range want.Services {
		got := first(set.Services, func(d core.Declared) bool { return d.Name == namespace{}.inProject("app", name) })
		if got.Name == "" {
			continue // a task, or Traefik
		}
		for name, value := range s.Environment {
			have := withSecrets(r, got.Spec.Env[name])
			if value != nil && have != *value && envNameRE.MatchString(name) && !coolifyAddressRE.MatchString(name) {
				t.Errorf("%s: %s of %s is %q, want %q", file, name, s.Name, have, *value)
			}
		}
		have := each(programOf(t, got.Spec), func(a string) string { return withSecrets(r, a) })
		isRewritten := strings.Contains(fmt.Sprint(have), "SECRET_") || strings.Contains(string(r.HCL), "sensitive")
		if !isRewritten && got.Spec.Tasks == nil && !slices.Equal(have, slices.Concat(s.Entrypoint, s.Command)) {
			t.Errorf("%s: %s runs %q, want %q %q", file, name, have, s.Entrypoint, s.Command)
		}
		if s.Image != "" && got.Spec.Artifact.Source != s.Image {
			t.Errorf("%s: %s has the image %q, want %q", file, name, got.Spec.Artifact.Source, s.Image)
		}
	}
}
