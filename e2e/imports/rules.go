package imports

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

const root = "github.com/instarhq/instar"

// Package has the necessary fields of the output of `go list -json`.
type Package struct {
	ImportPath string
	Standard   bool
	Imports    []string // direct
	Deps       []string // transitive
}

// Rule forbids imports for all packages that match one of its patterns.
type Rule struct {
	// Of has the patterns of the packages to which the rule applies. A pattern that ends with /... includes all
	// packages below. One that starts with ! excludes packages.
	Of []string
	// Direct limits the rule to direct imports.
	Direct bool
	// Ban has the forbidden packages. The pattern "third-party" matches all packages outside of the standard library.
	Ban []string
	// Allow has exceptions from Ban.
	Allow  []string
	Reason string
}

// Rules are the import rules of instar.
var Rules = []Rule{
	{
		Of:     []string{root + "/sdk/...", root + "/plugins/..."},
		Ban:    []string{root + "/core/...", root + "/raftstore/..."},
		Reason: "a driver uses only the sdk, because other vendors have nothing else",
	},
	{
		Of:     []string{root + "/core"},
		Ban:    []string{"third-party"},
		Reason: "core holds the nouns that everything speaks; a dependency of theirs would be everybody's",
	},
	{
		Of:     []string{root + "/core/...", "!" + root + "/core/daemon/..."},
		Ban:    []string{root + "/raftstore/..."},
		Reason: "only the daemon knows which store it runs on; everything else takes the port in core",
	},
	{
		Of:     []string{root + "/core/...", "!" + root + "/core/daemon/..."},
		Ban:    []string{root + "/core/daemon/..."},
		Reason: "the daemon puts the parts together; a part that knows it is not one",
	},
	{
		Of:     []string{root + "/core/daemon/leader/...", "!" + root + "/core/daemon/leader"},
		Ban:    []string{root + "/core/daemon/leader/...", root + "/core/deploy/..."},
		Reason: "the loops of the leader communicate only through the store; otherwise the next leader would lack their data",
	},
	{
		Of:     []string{root + "/core/daemon/leader/...", root + "/core/deploy/...", root + "/core/deploy/planning/..."},
		Ban:    []string{root + "/core/node/agent/...", root + "/core/platform/driverhost/..."},
		Reason: "the leader calls no driver: it writes the desired state, and the agent of each node acts",
	},
	{
		Of:     []string{root + "/core/decide/rollout/...", root + "/core/decide/place/..."},
		Direct: true,
		Ban:    []string{"net", "net/...", "os", "os/...", "time/tzdata", "math/rand", "math/rand/v2"},
		Reason: "the planners are pure, so that tables and properties can test every situation",
	},
	{
		Of:     []string{root + "/core/scale/...", root + "/core/policy/...", root + "/core/decide/signature/...", root + "/core/decide/patch/..."},
		Direct: true,
		Ban:    []string{"net", "net/...", "os", "os/...", "math/rand", "math/rand/v2"},
		Allow:  []string{"net/url"}, // for parsing only
		Reason: "a decision can be computed again from its stored data; it uses only the time zones of the machine",
	},
	{
		Of:     []string{root + "/core/scale/..."},
		Ban:    []string{"third-party", "net", "net/http", "os/exec"},
		Allow:  []string{root + "/core", root + "/core/decide/measure", root + "/core/decide/calendar"},
		Reason: "a pure planner needs the nouns and nothing else",
	},
	{
		Of:     []string{root + "/core/decide/rollout/...", root + "/core/decide/place/..."},
		Ban:    []string{"third-party", "net", "net/http", "os/exec"},
		Allow:  []string{root + "/core"},
		Reason: "a pure planner needs the nouns and nothing else",
	},
	{
		Of:     []string{root + "/raftstore/fsm/..."},
		Direct: true,
		Ban:    []string{"net", "net/...", "math/rand", "math/rand/v2", "crypto/rand"},
		Reason: "apply must come to the same result on every node: no network, no chance",
	},
	{
		Of:  []string{root + "/cmd/instar/..."},
		Ban: []string{root + "/..."},
		Allow: []string{
			root + "/core", root + "/core/api/client", root + "/core/spec", root + "/core/audit", root + "/core/audit/...",
			root + "/core/scale", root + "/core/decide/measure", root + "/core/policy", root + "/core/decide/signature", root + "/core/decide/patch", root + "/core/decide/calendar", root + "/core/decide/calendar", // a declaration is validated by the packages that use it
			root + "/core/platform/snapshotfile", // snapshots are inspected and verified offline, like exports of the log
			root + "/cmd/instar/...", root + "/cmd/internal/...",
			// driver install and remove work on the local machine, with or without a daemon.
			root + "/core/platform/driverhost/lockfile", root + "/core/platform/driverhost/description", root + "/core/daemon/nodeconfig",
			root + "/core/platform/identity", root + "/core/platform/identity/sso", // parts of a node's configuration
			root + "/proto", // driver new writes the .proto files
			// driver verify runs the conformance suites with a binary, without a daemon.
			root + "/sdk/...", root + "/sdk",
		},
		Reason: "the client uses only the API, so that others can write their own",
	},
	{
		Of: []string{
			root + "/...", "!" + root + "/core/coretest/...", "!" + root + "/core/server/servertest", "!" + root + "/core/platform/scanner/scannertest", "!" + root + "/cmd/clitest", "!" + root + "/sdk/sdktest/...", "!" + root + "/e2e/...",
			"!" + root + "/plugins/compute/docker/dockertest", "!" + root + "/core/platform/identity/sso/ssotest",
		},
		Direct: true,
		Ban:    []string{"testing"},
		Reason: "test helpers belong into _test.go files or …test packages",
	},
}

// helperFolders are package names that do not describe the content.
var helperFolders = []string{"util", "utils", "common", "pkg", "shared", "helpers", "helper", "misc"}

// Violation is a violation of a rule.
type Violation struct {
	Package, Reaches, Reason string
}

func (v Violation) String() string {
	if v.Reaches == "" {
		return fmt.Sprintf("%s: %s", v.Package, v.Reason)
	}
	return fmt.Sprintf("%s reaches %s: %s", v.Package, v.Reaches, v.Reason)
}

// Check returns all violations by packages of this repository. all must also contain their dependencies.
func Check(all []Package, rules []Rule) []Violation {
	standard := make(map[string]bool, len(all))
	for _, p := range all {
		standard[p.ImportPath] = p.Standard
	}
	var found []Violation
	for _, p := range all {
		if !matches(root+"/...", p.ImportPath) {
			continue
		}
		if slices.Contains(helperFolders, path.Base(p.ImportPath)) {
			found = append(found, Violation{Package: p.ImportPath, Reason: "a package is named after its content"})
		}
		for _, rule := range rules {
			if rule.holds(p.ImportPath) {
				found = append(found, rule.check(p, standard)...)
			}
		}
	}
	return found
}

func (r Rule) holds(importPath string) bool {
	held := false
	for _, pattern := range r.Of {
		if without, ok := strings.CutPrefix(pattern, "!"); ok {
			held = held && !matches(without, importPath)
			continue
		}
		held = held || matches(pattern, importPath)
	}
	return held
}

func (r Rule) check(p Package, standard map[string]bool) []Violation {
	reached := p.Deps
	if r.Direct {
		reached = p.Imports
	}
	var found []Violation
	for _, dep := range reached {
		banned := slices.ContainsFunc(r.Ban, func(pattern string) bool {
			if pattern == "third-party" {
				return !standard[dep]
			}
			return matches(pattern, dep)
		})
		allowed := slices.ContainsFunc(r.Allow, func(pattern string) bool { return matches(pattern, dep) })
		if banned && !allowed {
			found = append(found, Violation{Package: p.ImportPath, Reaches: dep, Reason: r.Reason})
		}
	}
	return found
}

func matches(pattern, importPath string) bool {
	if below, ok := strings.CutSuffix(pattern, "/..."); ok {
		return importPath == below || strings.HasPrefix(importPath, below+"/")
	}
	return importPath == pattern
}
