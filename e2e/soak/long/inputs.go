package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// rigs are the folders of e2e that few tests use: those in the folder, and those whose source has its name. Nothing
// else imports them or runs them.
var rigs = []string{"bench", "chaos", "host", "simulate"}

// inputs has the digests of the files of a checkout, by what they are to a test.
type inputs struct {
	programs string            // all other files: sources, scripts, examples and test data
	rigs     map[string]string // by path
	pages    map[string]string // by path
	tests    map[string]string // by path
	support  map[string]string // by path: the source of the packages that only tests import
	imports  imports

	isReadByHelpers map[string]bool // by the path of a page: e2e/lib reads it for the tests
}

// keysOf returns a digest of what each job depends on: the programs, its own source, the packages that it imports, and
// the pages that it names. No job depends on the ledger, which may be a file of the checkout.
func (r repository) keysOf(jobs []job, ledger string) (map[string]string, error) {
	in, err := readInputs(r, ledger)
	if err != nil {
		return nil, err
	}

	keys := map[string]string{}
	folders := map[string]catalog.Declarations{}
	for _, j := range jobs {
		if j.test.Name == "" {
			keys[j.String()] = in.keyOfFolder(j.folder)
			continue
		}

		if folders[j.folder] == nil {
			folders[j.folder], err = catalog.ReadDeclarations(filepath.Join(string(r), j.folder))
			if err != nil {
				return nil, err
			}
		}
		keys[j.String()] = in.keyOfTest(j.folder, folders[j.folder].Reach(j.test.Name))
	}
	return keys, nil
}

func (in inputs) keyOfTest(folder, source string) string {
	hasHelpers := strings.HasPrefix(folder, "e2e/")

	// The scripts of packaging put all pages into the site and the packages.
	readsAll := folder == "packaging" || strings.Contains(source, "packaging/site")
	pages := digestOf(in.pages, func(page string) bool {
		isReadForIt := hasHelpers && in.isReadByHelpers[page]
		return readsAll || isReadForIt || mayName(source, page)
	})
	support := in.digestOfSupport(func(tested string) bool { return tested == folder })
	return digest(in.programs, in.digestOfRigs(folder+" "+source), support, source, pages)
}

// keyOfFolder is for a job that runs all tests below a folder. Those of the modules read the pages of their drivers.
func (in inputs) keyOfFolder(folder string) string {
	tests := digestOf(in.tests, func(test string) bool { return strings.HasPrefix(test, folder+"/") })
	pages := digestOf(in.pages, func(page string) bool {
		return strings.HasPrefix(folder, "plugins/") && strings.HasPrefix(page, "docs/drivers/")
	})
	support := in.digestOfSupport(func(tested string) bool { return strings.HasPrefix(tested+"/", folder+"/") })
	return digest(in.programs, in.digestOfRigs(folder), support, tests, pages)
}

// digestOfSupport covers the packages that the tests of some folders import, and no program does.
func (in inputs) digestOfSupport(counts func(folder string) bool) string {
	linked := in.imports.linkedByTests(counts)
	return digestOf(in.support, func(file string) bool { return linked[path.Dir(file)] })
}

// digestOfRigs covers the rigs whose name is in a text. A word that only contains it, such as "hostname", costs a
// repetition, but hides no change.
func (in inputs) digestOfRigs(text string) string {
	return digestOf(in.rigs, func(file string) bool { return strings.Contains(text, rigOf(file)) })
}

// rigOf returns the name of the rig that a file belongs to, or "".
func rigOf(file string) string {
	for _, rig := range rigs {
		if strings.HasPrefix(file, "e2e/"+rig+"/") {
			return rig
		}
	}
	return ""
}

// mayName reports whether a source has a string that ends with the name of a page.
func mayName(source, page string) bool { return strings.Contains(source, path.Base(page)+`"`) }

func readInputs(repo repository, ledger string) (inputs, error) {
	files, err := repo.files()
	if err != nil {
		return inputs{}, err
	}
	if written, err := os.Stat(ledger); err == nil {
		files = slices.DeleteFunc(files, func(file string) bool {
			info, err := os.Stat(filepath.Join(string(repo), file))
			return err == nil && os.SameFile(info, written)
		})
	}

	in := inputs{
		rigs: map[string]string{}, pages: map[string]string{}, tests: map[string]string{}, support: map[string]string{},
		imports: readImports(repo, files), isReadByHelpers: map[string]bool{},
	}
	programs, isInProgram := map[string]string{}, in.imports.linkedByPrograms()
	var helpers strings.Builder
	for _, file := range files {
		content, err := readInput(filepath.Join(string(repo), file))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return inputs{}, err
		}

		switch {
		case strings.HasPrefix(file, "e2e/soak/long/"): // this program decides no result
		case strings.HasSuffix(file, "_test.go"):
			in.tests[file] = digest(content)
		case isPage(file):
			in.pages[file] = digest(content)
		case rigOf(file) != "":
			in.rigs[file] = digest(content)
		case isSource(file) && !isInProgram[path.Dir(file)]:
			in.support[file] = digest(content)
		default:
			programs[file] = digest(content)
		}
		if strings.HasPrefix(file, "e2e/lib/") && path.Ext(file) == ".go" {
			helpers.WriteString(content)
		}
	}

	for page := range in.pages {
		in.isReadByHelpers[page] = mayName(helpers.String(), page)
	}
	in.programs = digestOf(programs, func(string) bool { return true })
	return in, nil
}

// isSource reports whether a file belongs to a Go package. Tests may copy or compile test data without importing it.
func isSource(file string) bool {
	return path.Ext(file) == ".go" && !strings.Contains(file, "/testdata/")
}

// isPage reports whether a file is only for readers. Other Markdown, such as a template's, is part of a program.
func isPage(file string) bool {
	if path.Ext(file) == ".md" && path.Dir(file) == "." {
		return true
	}
	return strings.HasPrefix(file, "docs/") || path.Base(file) == "DESIGN.md"
}

// requiredSDK matches the lines of go.mod and go.sum with the version of the sdk. Every test builds with the sdk of the
// checkout instead, and a release changes these lines after its soak.
var requiredSDK = regexp.MustCompile(`(?m)^\s*github\.com/instarhq/instar/sdk v.*\n`)

// readInput returns what can change a result: the content of a file, the target of a link, or the code of a Go file.
func readInput(name string) (string, error) {
	if target, err := os.Readlink(name); err == nil {
		return target, nil
	}

	content, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}

	switch filepath.Ext(name) {
	case ".go":
		return withoutComments(content), nil
	case ".mod", ".sum":
		return requiredSDK.ReplaceAllString(string(content), ""), nil
	}
	return string(content), nil
}

// withoutComments returns the tokens of Go source. Of the comments, only directives can change a program.
func withoutComments(source []byte) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, scanner.ScanComments)

	var code strings.Builder
	for {
		_, kind, text := s.Scan()
		if kind == token.EOF {
			return code.String()
		}
		if kind != token.COMMENT || strings.HasPrefix(text, "//go:") {
			code.WriteString(kind.String() + " " + text + " ")
		}
	}
}

// digestOf returns one digest for the names and digests of some files.
func digestOf(files map[string]string, counts func(string) bool) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if counts(name) {
			parts = append(parts, name, files[name])
		}
	}
	return digest(parts...)
}

func digest(parts ...string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(parts, "\x00"))))
}
