package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// driverNames are the expressions that name a bundled driver, or answer only for those.
var driverNames = strings.Fields(`"process" "docker" "libvirt" "kubernetes" "ec2" "terraform" "proxy" "haproxy" "relay"
	"keepalived" "prometheus" ImageDriver LinkDriver metricsDriver defaultTraffic vrrp.Driver plan.Driver
	TakesUploads NamesImage IsImplied`)

// namedDrivers has each file of core that names a bundled driver, and how often, by the reason.
var namedDrivers = map[string]map[string]int{
	"drivers of earlier releases do not declare their capabilities, and released functions have no description": {
		"capability.go": 5, "upload.go": 2, "artifact_copies.go": 4, "state/drivers.go": 1, "policy/rules.go": 1,
	},
	"the proxy of earlier releases needs help with its handover": {"platform/driverhost/limited.go": 1},
	"instard itself configures the proxy, for calls between services and for the routes of a drill": {
		"link.go": 2, "service.go": 1, "daemon/links.go": 1, "decide/rollout/link.go": 2, "node/agent/link.go": 1,
		"node/links/links.go": 2, "feature/backup/comeback/lacks.go": 1, "daemon/sandboxed/targets.go": 1,
		"feature/backup/drill/spec.go": 2,
	},
	"instard itself configures the relay and keepalived, which carry no routes": {
		"node.go": 2, "cluster/floating.go": 1, "daemon/addresses.go": 4, "daemon/relay.go": 5,
		"node/departure/departure.go": 2,
	},
	"a default, which any driver can replace": {
		"daemon/config.go": 2, "daemon/metricstarget.go": 4, "spec/route.go": 4, "spec/export_route.go": 1,
	},
	"the default command that derives an image; the block derive names one for any driver": {
		"daemon/nodeconfig/derive.go": 1, "feature/patching/derive/derive.go": 3, "feature/patching/derive/engine.go": 3,
	},
	"an image in a backup does not name its driver; the artifacts of other drivers are in its snapshot file": {
		"feature/backup/repository/images.go": 1, "node/artifacts/fetch.go": 1,
	},
	"advice about a third-party program on the machine; any driver gives its own by CheckTarget and Probe": {
		"node/hostcheck/hostcheck.go": 1, "node/hostcheck/network.go": 7, "node/hostcheck/selinux.go": 2,
		"node/hostcheck/targets.go": 9, "observe/hosts/machine.go": 1,
	},
	"the wording of a warning about one backend": {
		"deploy/support/unseen_errors.go": 1, "deploy/secrets/users.go": 1, "policy/signatures.go": 1,
		"deploy/planning/images.go": 1,
	},
	"a Compose project means containers behind the proxy; its images and labels name programs": {
		"platform/compose/compose.go": 1, "platform/compose/port.go": 1, "platform/compose/route.go": 1,
		"platform/compose/service.go": 1, "platform/compose/traefik.go": 1,
	},
	"the word names the socket of libvirtd": {"daemon/sandboxed/hypervisor.go": 1},
	"the word names the setting outbound.proxy": {
		"platform/driverhost/scrub.go": 1, "platform/outbound/advice.go": 1,
	},
	"the word names a port, a part or a directory": {
		"daemon/check.go": 1, "daemon/parts.go": 1, "daemon/sandboxed/engine.go": 1,
	},
}

// What a bundled driver gets from core, a vendor's driver must be able to ask for.
func TestCoreNamesNoFurtherDriver(t *testing.T) {
	allowed := map[string]int{}
	for _, files := range namedDrivers {
		for file, count := range files {
			allowed[file] += count
		}
	}

	err := fs.WalkDir(os.DirFS("../../core"), ".", func(file string, _ fs.DirEntry, err error) error {
		isOfTests := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "test/")
		if err != nil || isOfTests || !strings.HasSuffix(file, ".go") {
			return err
		}
		if found := findDriverNames(t, "../../core/"+file, nil); len(found) != allowed[file] {
			t.Errorf("core/%s names drivers %d times, and namedDrivers lists %d: %s. Ask for a capability instead",
				file, len(found), allowed[file], found)
		}
		delete(allowed, file)
		return nil
	})
	if err != nil || len(allowed) > 0 {
		t.Errorf("%v; listed files that do not exist: %v", err, allowed)
	}
}

func TestDriverNamesAreFound(t *testing.T) {
	found := findDriverNames(t, "x.go", `package x // "docker"
		var a, b, c = d == "ec2", is(core.ImageDriver, vrrp.Driver), t.Driver == "a process"`)
	if want := []string{`"ec2"`, "ImageDriver", "vrrp.Driver"}; !slices.Equal(found, want) {
		t.Errorf("got %s, want %s", found, want)
	}
}

func findDriverNames(t *testing.T, path string, source any) (found []string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		switch n.(type) {
		case *ast.BasicLit, *ast.Ident, *ast.SelectorExpr:
			if text := types.ExprString(n.(ast.Expr)); slices.Contains(driverNames, text) {
				found = append(found, text)
			}
		}
	}
	return found
}
