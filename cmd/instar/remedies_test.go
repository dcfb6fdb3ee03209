package main

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
)

// remediesInSource returns a sample of each call of core.Command in the daemon, by its place.
func remediesInSource(t *testing.T) map[string]core.Remedy {
	found := map[string]core.Remedy{}
	positions := token.NewFileSet()
	err := fs.WalkDir(os.DirFS("../../core"), ".", func(name string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		if err != nil || !isSource {
			return err
		}

		file, err := parser.ParseFile(positions, "../../core/"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			call, ok := n.(*ast.CallExpr)
			if ok && strings.TrimPrefix(types.ExprString(call.Fun), "core.") == "Command" && mayBeOfCore(file, call) {
				found[positions.Position(call.Pos()).String()] = sampleRemedy(t, call)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func mayBeOfCore(file *ast.File, call *ast.CallExpr) bool {
	_, isQualified := call.Fun.(*ast.SelectorExpr)
	return isQualified || file.Name.Name == "core"
}

// sampleRemedy replaces the variables in a call of core.Command by examples.
func sampleRemedy(t *testing.T, call *ast.CallExpr) core.Remedy {
	var words []string
	for _, arg := range call.Args {
		source := types.ExprString(arg)
		switch literal, err := strconv.Unquote(source); {
		case literal == "N":
			words = append(words, "1")
		case err == nil:
			words = append(words, literal)
		case len(words) == 0:
			t.Fatalf("the name of a command must be a literal, and not %s", source)
		case strings.HasPrefix(source, "strconv.Itoa("):
			words = append(words, "1")
		case source == "id", strings.HasSuffix(source, "ID()"):
			words = append(words, "shop/2")
		default:
			words = append(words, "shop")
		}
	}
	return core.Command(words[0], words[1:]...)
}

// A hint must work when it is pasted. The context has ended, so each command only reads its line.
func TestTheClientAcceptsEveryRemedy(t *testing.T) {
	remedies := remediesInSource(t)
	if len(remedies) < 100 {
		t.Fatalf("found only %d commands", len(remedies))
	}

	isolate(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	refusal := func(remedy core.Remedy) string {
		// These two need the machines that `cluster up` has saved, so they can only read their flags here.
		last := "-yes"
		if remedy.Command == "cluster configure" || remedy.Command == "cluster upgrade" {
			last = "-h"
		}

		got := runLine(ended, append(strings.Fields(remedy.String())[1:], last)...)
		if got.code == ui.ExitUsage {
			return got.stderr
		}
		return ""
	}

	commands, tried := allCommands(), map[string]bool{}
	for place, remedy := range remedies {
		if tried[remedy.String()] {
			continue
		}
		tried[remedy.String()] = true

		if commands[remedy.Command] == nil {
			t.Errorf("%s: the client has no command %q", place, remedy.Command)
		} else if why := refusal(remedy); why != "" {
			t.Errorf("%s: the client refuses `%s`: %s", place, remedy, why)
		}
	}

	for _, wrong := range []core.Remedy{core.Command("node drain"), core.Command("node drain", "n1", "-now")} {
		if refusal(wrong) == "" {
			t.Errorf("this test would accept `%s`", wrong)
		}
	}
}
