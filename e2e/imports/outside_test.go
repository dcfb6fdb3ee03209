package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// outsideClients are the packages that reach other systems for their callers. So do the packages below them.
var outsideClients = []string{
	root + "/core/platform/outbound", root + "/core/platform/restic", root + "/core/platform/bucket",
	root + "/core/platform/git", root + "/core/feature/auditlog/receiver", root + "/core/node/output/forward",
	"net/smtp", "github.com/miekg/dns", "github.com/mholt/acmez",
}

// dialers are the expressions with which a package opens connections by itself.
var dialers = strings.Fields(`net.Dial net.DialTimeout net.DialTCP net.DialUDP net.Dialer tls.Dial tls.DialWithDialer
	tls.Dialer http.Client http.DefaultClient http.Transport http.DefaultTransport http.Get http.Post http.PostForm`)

// reachOutside has each package of core that can reach another system, by the reason why the original cluster does not
// notice it in a trial restore. It covers what nodes do. core/daemon/features has such a list of the leader's loops.
var reachOutside = map[string][]string{
	"a client, whose callers are listed": {
		"platform/bucket", "platform/bucket/cloud", "platform/git", "platform/git/forge", "platform/restic",
		"feature/auditlog/receiver",
	},
	"it acts in a loop with ActsOutside, or on a user's command": {
		"feature/acme", "feature/auditlog", "feature/gitsource", "feature/backup/snapshot",
	},
	"it writes to the repository only in jobs, which the restore pauses": {
		"feature/backup/repository", "node/volumes/backups", "platform/backupindex",
	},
	"it only reads": {
		"feature/backup/restore", "feature/backup/drill", "daemon/sandboxed", "feature/patching/advisories",
		"platform/identity/sso",
	},
	"it reaches only this machine, or the members and instances of this cluster": {
		"cluster", "node/agent/health", "node/agent/smoke", "node/hostcheck", "node/links", "node/output",
		"observe/measurements/export", "platform/cleartext", "platform/heartbeat", "platform/mesh", "server/listener",
	},
	"it asks whether an address answers, and sends no data": {"platform/subnet"},
	"the configuration of this machine names the receiver or the command, and a restore does not bring that": {
		"node/output/forward", "feature/patching/derive", "feature/patching/machine",
	},
	"it passes settings on, or names a version": {
		"daemon", "daemon/nodeconfig", "feature/backup", "node/agent", "platform/driverhost",
	},
	"it is the client of the API, which instard does not use for other clusters": {"api/client"},
}

// A trial restore must not change or tell anything outside of its cluster.
func TestEachWayToTheOutsideIsDeclared(t *testing.T) {
	isUsed := map[string]bool{}
	for _, packages := range reachOutside {
		for _, name := range packages {
			isUsed[name] = false
		}
	}

	err := fs.WalkDir(os.DirFS("../../core"), ".", func(file string, _ fs.DirEntry, err error) error {
		isOfTests := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "test/")
		if err != nil || isOfTests || !strings.HasSuffix(file, ".go") {
			return err
		}
		ways := findWaysOutside(t, "../../core/"+file, nil)
		if len(ways) == 0 {
			return nil
		}

		if _, isDeclared := isUsed[path.Dir(file)]; !isDeclared {
			t.Errorf("core/%s uses %s, also in a trial restore. If that changes or tells anything outside of the cluster, "+
				"hold it back while state.IsIsolated. Then list the package in reachOutside", file, ways)
		}
		isUsed[path.Dir(file)] = true
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, used := range isUsed {
		if !used {
			t.Errorf("core/%s reaches nothing outside, so remove it from reachOutside", name)
		}
	}
}

func TestWaysOutsideAreFound(t *testing.T) {
	found := findWaysOutside(t, "x.go", `package x
		import ("net/http"; "net/smtp"; f "`+root+`/core/platform/git/forge"; "`+root+`/core/platform/gitignore")
		var a, b = http.DefaultClient.Do(r), http.StatusOK`)
	if want := []string{"net/smtp", root + "/core/platform/git/forge", "http.DefaultClient"}; !slices.Equal(found, want) {
		t.Errorf("got %s, want %s", found, want)
	}
}

func findWaysOutside(t *testing.T, name string, source any) (found []string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.ImportSpec:
			imported, _ := strconv.Unquote(n.Path.Value) // the parser has checked it
			if slices.ContainsFunc(outsideClients, func(c string) bool { return strings.HasPrefix(imported+"/", c+"/") }) {
				found = append(found, imported)
			}
		case *ast.SelectorExpr:
			if text := types.ExprString(n); slices.Contains(dialers, text) {
				found = append(found, text)
			}
		}
	}
	return found
}
