package compose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"github.com/instarhq/instar/sdk/kit/english"
)

// markedPaths are the texts whose variables stay variables. Compose splits those of splitPaths into arguments.
var (
	splitPaths  = []tree.Path{"services.*.command", "services.*.entrypoint"}
	markedPaths = append([]tree.Path{
		"services.*.image", "services.*.environment.*", "services.*.command.*", "services.*.entrypoint.*",
		"services.*.healthcheck.test", "services.*.healthcheck.test.*", "configs.*.content",
	}, splitPaths...)
)

// inlineFilePath is Coolify's content of a bound file, which is not interpolated.
const inlineFilePath tree.Path = "services.*.volumes.*.content"

func (k key) matches(pattern tree.Path) bool {
	return slices.EqualFunc(k, pattern.Parts(), func(name, p string) bool { return p == "*" || p == name })
}

// input is the loaded project.
type input struct {
	Options
	references
	disk      disk
	envFiles  []string // all files with variables that were read
	dir       string   // of the project
	env       types.Mapping
	positions positions
	project   *types.Project
	skipped   []key               // keys that are not converted
	inserted  map[string][]string // by the text of a command: the variables that were replaced by their values
	unset     []unsetVariable
}

// unsetVariable is a variable that one of EnvFiles uses, and that has no value at that place.
type unsetVariable struct{ file, name string }

func load(ctx context.Context, o Options) (*input, error) {
	in := &input{
		Options: o, disk: disk{o.Disk}, dir: filepath.Dir(o.Files[0]), env: types.Mapping{}, inserted: map[string][]string{},
		references: references{numbers: map[reference]int{}},
	}
	err := in.readEnvironment()
	if err != nil {
		return nil, err
	}
	in.positions = positions{disk: in.disk, budget: in.budget(), env: in.env, files: map[string][]*yaml.Node{}}
	var files []types.ConfigFile
	for _, file := range o.Files {
		text, err := in.disk.readText(file)
		if err == nil {
			err = in.positions.add(file)
		}
		if err != nil {
			return nil, err
		}
		files = append(files, types.ConfigFile{Filename: file, Content: text})
	}
	hasServices := func(e entry) bool { return e.key[0] == "services" || e.key[0] == "include" }
	if !slices.ContainsFunc(in.positions.entries, hasServices) {
		return nil, fmt.Errorf("%s:1: not a compose file: it has no key services", o.Files[0])
	}
	if in.isCommit() {
		if err := in.refuseOtherFiles(); err != nil {
			return nil, err
		}
	}
	in.project, err = in.loadProject(ctx, files)
	if err != nil {
		return nil, in.locate(ctx, err)
	}
	return in, nil
}

// readEnvironment ignores the shell's variables, so that the same files always give the same result.
func (in *input) readEnvironment() error {
	logrus.SetOutput(io.Discard) // compose-go warns there, with parts of passwords; the notes have a position instead

	if len(in.EnvFiles) == 0 && in.disk.isFile(filepath.Join(in.dir, ".env")) {
		in.EnvFiles = []string{filepath.Join(in.dir, ".env")}
	}
	in.env["PWD"], _ = in.Disk.Abs(in.dir)
	for _, file := range in.EnvFiles {
		err := in.readEnvFile(in.env, file, "", func(name string) (string, bool) {
			value, isGiven := in.Variables[name]
			if _, isSet := in.env[name]; !isGiven && !isSet {
				in.unset = append(in.unset, unsetVariable{file, name})
			}
			return value, isGiven
		})
		if err != nil {
			return err
		}
	}
	maps.Copy(in.env, in.Variables)
	for _, name := range in.Blank {
		in.env[name] = ""
	}
	if len(in.Profiles) == 0 {
		in.Profiles = splitList(in.env["COMPOSE_PROFILES"])
	}
	return nil
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// readEnvFile adds the variables of a file to values. Its texts can use those of lookup, and else of values.
func (in *input) readEnvFile(values map[string]string, file, format string, lookup dotenv.LookupFn) error {
	text, err := in.disk.readText(file)
	if err != nil {
		return err
	}
	if !slices.Contains(in.envFiles, file) {
		in.envFiles = append(in.envFiles, file)
	}
	if format != "raw" {
		// Each line can multiply the one before, so the values count when they are inserted.
		metered := func(name string) (string, bool) {
			value, isSet := lookup(name)
			if !in.budget().spend(len(value) + len(values[name]) + costOfStep) {
				return "", true
			}
			return value, isSet
		}
		err := dotenv.ParseWithFormat(bytes.NewReader(text), file, values, metered, format)
		invalid, ok := errors.AsType[*template.InvalidTemplateError](err)
		if !ok {
			return err
		}
		before, _, _ := strings.Cut(string(text), invalid.Template) // the error has no line, and may have a password
		return fmt.Errorf("%s:%d: a ${ begins no variable: put the value in single quotes", file,
			strings.Count(before, "\n")+1)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		name, value, ok := strings.Cut(strings.TrimLeft(line, " \t"), "=")
		if !ok {
			value, ok = lookup(name)
		}
		if ok && !strings.HasPrefix(name, "#") {
			values[name] = value
		}
	}
	return nil
}

// loadProject validates after it has removed the keys that are not converted, so unknown keys get a note.
func (in *input) loadProject(ctx context.Context, files []types.ConfigFile) (_ *types.Project, err error) {
	defer func() {
		if recover() != nil { // without validation, the loader trusts the types
			err = errors.New("the value has the wrong type, or lacks a required key")
		}
	}()
	dir, err := in.Disk.Abs(in.dir)
	if err != nil {
		return nil, err
	}
	details := types.ConfigDetails{WorkingDir: dir, ConfigFiles: files, Environment: in.env}
	var options *loader.Options
	model, err := loader.LoadModelWithContext(ctx, details, func(o *loader.Options) {
		options = o
		o.SkipValidation, o.SkipConsistencyCheck, o.SkipResolveEnvironment, o.SkipResolveLabels = true, true, true, true
		o.ResolvePaths, o.Profiles = false, in.Profiles
		name := cmp.Or(in.Name, in.env["COMPOSE_PROJECT_NAME"])
		folder := filepath.Base(cmp.Or(in.NodeDir, dir))
		o.SetProjectName(cmp.Or(loader.NormalizeProjectName(cmp.Or(name, folder)), "app"), name != "")
		in.keepVariables(o)
		if in.isCommit() {
			o.SkipInclude, o.ResourceLoaders = true, []loader.ResourceLoader{noFiles{}}
		}
	})
	if err != nil {
		return nil, err
	}
	in.skipped = prune(nil, model)
	err = schema.Validate(model)
	if err != nil {
		return nil, err
	}
	return loader.ModelToProject(model, options, details)
}

// keepVariables makes the loader return marked texts at markedPaths. Its Substitute does not know the path, and its
// casts get only the result. But each cast directly follows its substitution.
func (in *input) keepVariables(o *loader.Options) {
	var text string
	var lookup template.Mapping
	o.Interpolate.Substitute = func(t string, m template.Mapping) (string, error) {
		if !in.budget().spend(costOfTemplate(t)) {
			return "", in.budget().exceeded()
		}
		text = t
		lookup = func(name string) (string, bool) {
			value, isSet := m(name)
			return in.budget().metered(value), isSet
		}

		value, err := template.Substitute(t, lookup)
		if err != nil && in.isTolerated(t, err) {
			return "", nil
		}
		if in.isCommit() && !in.budget().spend(costOfRanges(value)) {
			return "", in.budget().exceeded()
		}
		return value, err
	}
	casts := maps.Clone(o.Interpolate.TypeCastMapping)
	for _, path := range markedPaths {
		casts[path] = func(string) (any, error) {
			marked := in.mark(text, lookup)
			if slices.Contains(splitPaths, path) {
				marked, in.inserted[text] = in.keepSplitting(marked)
			}
			return marked, nil
		}
	}
	casts[inlineFilePath] = func(string) (any, error) { return text, nil }
	o.Interpolate.TypeCastMapping = casts
}

// isTolerated reports whether a text that cannot be interpolated stands only where its value is not needed.
func (in *input) isTolerated(text string, err error) bool {
	_, isMissing := errors.AsType[*template.MissingRequiredError](err)
	return !slices.ContainsFunc(in.positions.entries, func(e entry) bool {
		return e.value.Value == text && !e.key.matches(inlineFilePath) && !slices.ContainsFunc(e.key, isExtension) &&
			(!isMissing || !slices.ContainsFunc(markedPaths, e.key.matches))
	})
}

// locate adds a position to an error of the loader. It loads the keys one by one, and names the one that fails alone.
func (in *input) locate(ctx context.Context, failure error) error {
	if strings.HasPrefix(failure.Error(), "failed to parse") {
		return failure // it has file and line
	}
	var fallback error
	for _, depth := range []int{3, 2, 1} {
		for _, e := range in.positions.entries {
			if len(e.key) != depth || isExtension(e.key[0]) || slices.Contains(e.key, item) {
				continue
			}
			if ctx.Err() != nil || in.budget().exceeded() != nil {
				return fmt.Errorf("%s: %w", in.Files[0], failure)
			}
			err := in.loadAlone(ctx, e)
			switch {
			case err == nil:
			case err.Error() == failure.Error() || depth == 3 && e.key[2] != "extends":
				return e.errorf("%w%s", err, in.unsetBelow(e.key))
			case fallback == nil:
				fallback = e.errorf("%w", failure)
			}
		}
	}
	return cmp.Or(fallback, fmt.Errorf("%s: %w", in.Files[0], failure))
}

func (in *input) loadAlone(ctx context.Context, e entry) error {
	var value any
	err := e.value.Decode(&value)
	if err != nil || e.value.Tag == "!reset" {
		return err
	}
	for _, name := range slices.Backward(e.key) {
		value = map[string]any{name: value}
	}
	text, err := yaml.Marshal(value)
	if err == nil {
		_, err = in.loadProject(ctx, []types.ConfigFile{{Filename: e.file, Content: text}})
	}
	return err
}

// unsetBelow returns advice if a key uses variables without a value.
func (in *input) unsetBelow(k key) string {
	var unset []string
	for _, e := range in.positions.entries {
		if !e.key.hasPrefix(k) || slices.ContainsFunc(markedPaths, e.key.matches) {
			continue
		}
		for _, ref := range in.split(in.mark(e.value.Value, in.env.Resolve)) {
			if ref != nil && ref.presence != known {
				unset = append(unset, ref.name)
			}
		}
	}
	if unset == nil {
		return ""
	}
	if in.isCommit() {
		return "; set " + english.And(sortedSet(unset)) + " in .env, or in the variables of the source"
	}
	return "; set " + english.And(sortedSet(unset)) + " in .env, or with -var NAME=VALUE"
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// inOrder yields the entries of a map, sorted by key.
func inOrder[M ~map[string]V, V any](m M) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, name := range slices.Sorted(maps.Keys(m)) {
			if !yield(name, m[name]) {
				return
			}
		}
	}
}
