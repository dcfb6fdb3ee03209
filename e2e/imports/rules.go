package imports

import "slices"

// wing is a layer of the tree. Its packages may import only those of lower wings, and each other.
type wing struct {
	packages []string
	purpose  string
}

// wings has the layers from the top to the bottom. ARCHITECTURE.md has the same list.
var wings = []wing{
	{[]string{"core/daemon/..."}, "daemon assembles a node"},
	{[]string{"core/server/...", "!core/server/route"}, "server answers HTTP"},
	{[]string{"core/observe/..."}, "observe reports on everything below it"},
	{[]string{"core/feature/..."}, "features use the engine, which does not know them"},
	{[]string{"core/deploy/...", "core/node/..."}, "deploy decides on the leader, and node acts on every node"},
	{[]string{"core/cluster/..."}, "cluster knows members and keys, not services"},
	{[]string{"core/server/route"}, "route declares an operation, so every wing that has one imports it"},
	{[]string{"core/state/..."}, "state is the typed view of the log"},
	{[]string{"core/platform/..."}, "platform knows no stored state"},
	{public, "programs of others import the public packages, and must not get the daemon with them"},
	{[]string{"core/internal/..."}, "internal has what public packages share with the daemon, and do not export"},
	{pure, "decisions are pure, so that tables and properties can test every situation"},
	{[]string{"core"}, "core has the nouns that all packages use"},
}

var (
	public = []string{"core/spec", "core/audit/...", "core/api/client", "core/coretest"}
	// scale and policy are not in decide, because the public packages expose some of their types.
	pure        = []string{"core/decide/...", "core/scale", "core/policy"}
	engineLoops = []string{
		"core/deploy/services", "core/deploy/environments", "core/deploy/analyses", "core/deploy/tasks", "core/deploy/nodes",
	}
	clientSubjects = []string{
		"cmd/instar/internal/access", "cmd/instar/internal/audit", "cmd/instar/internal/backup",
		"cmd/instar/internal/cluster", "cmd/instar/internal/deploy", "cmd/instar/internal/driver",
		"cmd/instar/internal/observe", "cmd/instar/internal/security", "cmd/instar/internal/task",
	}
	// harnesses are the packages that only tests use.
	harnesses = []string{
		"core/coretest", "core/daemon/apitest", "core/platform/scanner/scannertest/...",
		"core/platform/identity/sso/ssotest", "core/platform/git/gittest", "cmd/clitest", "sdk/sdktest/...",
		"plugins/compute/docker/dockertest", "core/deploy/deploytest", "core/deploy/shoptest",
		"core/state/loop/looptest",
		"core/platform/volumedir/volumedirtest",
	}
)

// Rules returns the import rules of instar.
func Rules() []Rule {
	return slices.Concat(downwardRules(), wingRules, composeRules, outerRules)
}

// downwardRules forbids each wing to import the wings above it.
func downwardRules() []Rule {
	var rules []Rule
	var above []string
	for _, w := range wings {
		if above != nil {
			rules = append(rules, Rule{Of: w.packages, Ban: above, Reason: "imports run downward: " + w.purpose})
		}
		above = slices.Concat(above, w.packages)
	}
	return rules
}

// wingRules say what a wing may touch.
var wingRules = []Rule{
	{
		Of:     []string{"core"},
		Ban:    []string{"...", thirdParty},
		Reason: "a dependency of core would be one of every package",
	},
	{
		Of:     []string{"core/...", "!core/daemon", "!core/daemon/sandboxed"}, // that runs the daemon of a drill
		Ban:    []string{"raftstore/..."},
		Reason: "only the daemon knows which store it runs on; everything else takes the port in core",
	},
	{
		Of:     []string{"core/deploy/..."},
		Ban:    []string{"core/node/...", "core/platform/driverhost"},
		Reason: "the leader calls no driver: it writes the desired state, and the agent of each node acts",
	},
	{
		Of: []string{
			"core/deploy/admission", "core/deploy/copies", "core/deploy/rebalance", "core/deploy/secrets",
		},
		Ban:    []string{"core/deploy"},
		Reason: "the engine uses these packages; each declares what it needs of the engine as an interface",
	},
	{
		Of:     engineLoops,
		Ban:    engineLoops,
		Reason: "the loops of the leader communicate only through the store; otherwise the next leader would lack their data",
	},
	{
		Of:     []string{"core/node/..."},
		Ban:    []string{"core/deploy/..."},
		Reason: "a node reads the decisions of the leader from the state, and does not make them again",
	},
	{
		Of:     []string{"core/feature/..."},
		Apart:  "core/feature",
		Reason: "features meet in the state and in the engine; one that needs another declares an interface",
	},
	{
		Of:     pure,
		Direct: true,
		Ban:    []string{"lib:net/...", "lib:os/...", "lib:math/rand/...", "lib:crypto/rand"},
		Allow:  []string{"lib:net/url", "lib:net/netip"}, // for parsing only
		Reason: "a decision can be computed again from its stored data; it uses only the time zones of the machine",
	},
	{
		Of:     []string{"core/decide/rollout", "core/decide/place", "core/scale"},
		Ban:    []string{thirdParty, "lib:net", "lib:net/http", "lib:os/exec"},
		Reason: "a planner needs the nouns and nothing else",
	},
	{
		Of:     []string{"core/decide/rollout", "core/decide/place"},
		Ban:    []string{"lib:time/tzdata"},
		Reason: "rollouts and placement do not depend on local times",
	},
}

// composeRules keep a commit from reading the files of the leader, which converts its compose files.
var composeRules = []Rule{
	{
		Of:     []string{"core/platform/compose"},
		Direct: true,
		Ban:    []string{"lib:os/..."},
		Reason: "the converter reads only through its Disk",
	},
	{
		Of:     []string{"core/...", "cmd/instard/..."},
		Ban:    []string{"core/platform/compose/localdisk"},
		Reason: "only the client converts the files of its machine",
	},
}

// outerRules are about the packages outside of core.
var outerRules = []Rule{
	{
		Of:     []string{"sdk/...", "plugins/..."},
		Ban:    []string{"core/...", "raftstore/..."},
		Reason: "a driver uses only the sdk, because other vendors have nothing else",
	},
	{
		Of:     []string{"raftstore/fsm/..."},
		Direct: true,
		Ban:    []string{"lib:net/...", "lib:math/rand/...", "lib:crypto/rand"},
		Reason: "apply must come to the same result on every node: no network, no chance",
	},
	{
		Of:  []string{"cmd/instar/..."},
		Ban: []string{"..."},
		Allow: slices.Concat(public, []string{
			"core", "cmd/instar/...", "cmd/internal/...",
			// A declaration is validated by the packages that use it.
			"core/scale", "core/policy", "core/decide/measure", "core/decide/signature", "core/decide/patch",
			"core/decide/calendar", "core/decide/crontab", "core/decide/undo", "core/internal/filters",
			// An image is built for the nodes that meet its constraints, and a forwarded port has two alike ends.
			"core/decide/place", "core/platform/tunnel",
			// It derives the changes of a record itself, because older daemons do not.
			"core/platform/recorddiff",
			// Snapshots are inspected and verified offline, like exports of the log.
			"core/platform/snapshotfile",
			// A lost cluster has no API that could read its backup.
			"core/platform/restic", "core/platform/backupindex",
			// driver install and remove work on the local machine, with or without a daemon.
			"core/platform/driverhost/lockfile", "core/platform/driverhost/description", "core/daemon/nodeconfig",
			"core/platform/aside", // it only spells the commands of hints
			"core/platform/identity", "core/platform/identity/sso", "core/platform/nodesettings",
			"core/platform/scrub", "core/platform/outbound",
			// driver new writes the .proto files, and driver verify runs the conformance suites.
			"proto", "sdk/...",
			// Compose files are converted in the same way as on the leader.
			"core/platform/compose/...", "core/platform/dockerfile", "core/platform/passwords",
			// An uploaded folder has the same digest as on a node.
			"plugins/compute/process/pack",
		}),
		Reason: "the client uses only the API, so that others can write their own",
	},
	{
		Of:     []string{"cmd/instar/internal/..."},
		Ban:    clientSubjects,
		Reason: "only main imports a subject of the client; what subjects share is in a package below them",
	},
	{
		Of:     []string{"..."},
		Direct: true,
		Ban:    []string{"e2e/lib/harness"},
		Reason: "the harness works only below its TestMain; programs use e2e/lib/node",
	},
	{
		Of:     []string{"..."},
		Except: slices.Concat(harnesses, []string{"e2e/..."}),
		Direct: true,
		Ban:    []string{"lib:testing"},
		Reason: "test helpers belong into _test.go files or …test packages",
	},
}
