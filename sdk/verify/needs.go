package verify

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// need is an option that some checks require. Reports name it by its flag of `instar driver verify`.
type need struct {
	kind       sdk.Kind // the kind of driver; empty: every kind
	flag       string
	what       string
	capability sdk.Capability // the checks need the flag only if the driver declares it; empty: always
	checks     string         // their names, separated by spaces
}

var needs = []need{
	{sdk.KindCompute, "-artifact", "an artifact", "", "resolve/pins resolve/wrong-checksum fetch/idempotent"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapArtifacts, "artifact/export-import artifact/import-wrong"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapContents, "content/read"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapImages, "image/described"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapEvidence, "evidence/none"},
	{sdk.KindCompute, "-missing", "an artifact that does not exist", "", "resolve/missing-source"},
	{sdk.KindCompute, "-missing", "an artifact that does not exist", sdk.CapVersions, "versions/missing-source"},
	{
		sdk.KindCompute, "-attested", "an artifact with a signature or a bill of materials", sdk.CapEvidence,
		"evidence/attached evidence/callback-error evidence/source-rule",
	},
	{sdk.KindCompute, "-exits", "an instance that exits", "", "create/exited destroy/exited watch/exit"},
	{sdk.KindCompute, "-exits", "an instance that exits", sdk.CapCommand, "command/replaces"},
	{sdk.KindCompute, "-exits", "an instance that exits", sdk.CapHealthCommand, "health/command"},
	{sdk.KindCompute, "-exits", "an instance that exits", sdk.CapExec, "exec/status"},
	{sdk.KindCompute, "-exits", "an instance that exits", sdk.CapTerminal, "terminal/attach"},
	{sdk.KindCompute, "-talks", "an instance that writes lines", sdk.CapTerminal, "terminal/hang-up"},
	{sdk.KindCompute, "-talks", "an instance that writes lines", sdk.CapBeforeStop, "stop/command"},
	{
		sdk.KindCompute, "-talks", "an instance that writes lines", sdk.CapLogs,
		"logs/in-order logs/after-restart logs/callback-error",
	},
	{sdk.KindCompute, "-fails", "an instance that cannot start", "", "create/failed-leaves-nothing"},
	{sdk.KindCompute, "-stubborn", "an instance that does not stop", "", "destroy/stubborn destroy/no-grace"},
	{sdk.KindCompute, "-shows", "an instance that writes its environment and files", "", "env/unchanged mount/unchanged"},
	{sdk.KindCompute, "-shows", "an instance that writes its environment and files", sdk.CapSecrets, "secrets/given"},
	{sdk.KindCompute, "-shows", "an instance that writes its environment and files", sdk.CapVolumes, "volume/given"},
	{sdk.KindCompute, "-shows", "an instance that writes its environment and files", sdk.CapJoinVolumes, "volume/joined"},
	{
		sdk.KindCompute, "-shows", "an instance that writes its environment and files", sdk.CapExpandMounts, "mount/expanded",
	},
	{
		sdk.KindCompute, "-written", "a command that reads the output of an instance, because the driver has no logs",
		"", "env/unchanged mount/unchanged",
	},
	{
		sdk.KindCompute, "-written", "a command that reads the output of an instance, because the driver has no logs",
		sdk.CapSecrets, "secrets/given",
	},
	{
		sdk.KindCompute, "-written", "a command that reads the output of an instance, because the driver has no logs",
		sdk.CapVolumes, "volume/given",
	},
	{
		sdk.KindCompute, "-written", "a command that reads the output of an instance, because the driver has no logs",
		sdk.CapExpandMounts, "mount/expanded",
	},
	{sdk.KindCompute, "-shows-hosts", "an instance that writes its hosts file", sdk.CapHosts, "hosts/given"},
	{
		sdk.KindCompute, "-written", "a command that reads the output of an instance, because the driver has no logs",
		sdk.CapHosts, "hosts/given",
	},
	{sdk.KindCompute, "-mounts", "files to mount", "", "mount/unchanged mount/stays-inside mount/mode"},
	{sdk.KindCompute, "-holds", "a command that lists the instances at the backend", "", "list/state-lost"},
	{sdk.KindCompute, "-change", "a command that changes an instance at the backend", "", "fingerprint/drift"},
	{
		sdk.KindTraffic, "-data-plane", "requests through the routes", "",
		"switch/weights preview/header switch/under-load " +
			"switch/new-requests-follow switch/weight-zero switch/in-flight observe/counts switch/survives-restart " +
			"stream/parts stream/unchanged " +
			"stream/large-body stream/websocket match/host-and-path remove/refuses-new remove/in-flight remove/drain-deadline " +
			"remove/frees-address apply/no-pools apply/address-in-use observe/errors observe/down observe/counters-kept " +
			"backend/survives-requests observe/fresh observe/unserved stream/drain-deadline guard/undeclared " +
			"switch/whole-drain switch/drain-deadline switch/endpoints request/at-most-once request/broken-answer " +
			"request/methods switch/empty-pool observe/latency",
	},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapPrefer, "prefer/fallback"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapTCP, "stream/tcp"},
	{
		sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapHold,
		"hold/release hold/limit hold/timeout hold/repeated hold/default-timeout",
	},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapLatencies, "latencies/counts"},
	{
		sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapOutcomes,
		"outcomes/answers outcomes/open outcomes/clients-leave outcomes/own",
	},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapSticky, "sticky/stays sticky/preview"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapSticky, "sticky/cookie"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapTLS, "tls/certificate"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapTLSChallenge, "tls/challenge"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapWildcardHosts, "match/wildcard"},
	{
		sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapAllow,
		"guard/allow guard/allow-tcp guard/spellings",
	},
	{
		sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapRateLimit,
		"guard/rate-limit guard/rate-period",
	},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapRedirect, "filter/https filter/redirect"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapExactRedirect, "filter/exact-redirect"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapMaintenance, "filter/maintenance"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapBasicAuth, "guard/basic-auth"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapForwardAuth, "guard/forward-auth"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapStripPrefix, "filter/strip-prefix"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapHeaders, "filter/headers"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapCompress, "filter/compress"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapPages, "filter/pages"},
	{sdk.KindTraffic, "-data-plane", "requests through the routes", sdk.CapProxyProtocol, "filter/proxy-protocol"},
	{
		sdk.KindMetrics, "-query", "a query with data", "",
		"query/window query/repeatable query/cancelled query/value query/time query/step query/instance backend/lost",
	},
	{sdk.KindMetrics, "-empty-query", "a query without data", "", "query/no-data"},
	{sdk.KindMetrics, "-invalid-query", "a query that is refused", "", "query/invalid"},
	{sdk.KindMetrics, "-want", "the value of the query", "", "query/value"},
	{sdk.KindMetrics, "-stale-query", "a query with old data", "", "query/stale"},
	{
		"", "-backend-stop and -backend-start", "a backend that can be stopped", "",
		"probe/lost-backend backend/lost backend/lost-watch " +
			"backend/lost-inside-create backend/lost-inside-destroy backend/survives backend/survives-requests " +
			"backend/lost-inside-apply",
	},
	{"", "-foreign", "a command that prints what others have configured at the backend", "", "backend/foreign"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapUploads, "upload/kept"},
	{sdk.KindCompute, "-shows", "an instance that writes its files", sdk.CapProcesses, "processes/see-node"},
	{sdk.KindCompute, "-shows", "an instance that writes its files", sdk.CapContainers, "containers/nested-mount"},
	{sdk.KindCompute, "-artifact", "an artifact", "", "resolve/source-rule fetch/other-digest prune/keeps-listed"},
	{sdk.KindCompute, "-artifact", "an artifact", sdk.CapVersions, "versions/listed"},
	{"", "-backend-slow", "a backend that can be slowed down", "", "backend/slow"},
}

// scriptNeeds returns the needs of the checks that run a script in an instance, and read its output.
func scriptNeeds() (list []need) {
	const reads = "a command that reads the output of an instance, because the driver has no logs"
	for capability, checks := range map[sdk.Capability]string{
		"": "env/standard env/isolated destroy/children exit/status mount/mode resources/memory " +
			"destroy/signal create/runs-once",
		sdk.CapVolumes:       "volume/writable volume/read-only",
		sdk.CapProcesses:     "volume/owner",
		sdk.CapUsage:         "usage/units",
		sdk.CapTerminal:      "terminal/input terminal/grace",
		sdk.CapPipes:         "pipes/streams pipes/cancelled",
		sdk.CapHealthCommand: "health/output",
		sdk.CapExec:          "exec/streams exec/terminal exec/user",
	} {
		list = append(list,
			need{sdk.KindCompute, "-shell", "an instance that runs a script", capability, checks},
			need{sdk.KindCompute, "-written", reads, capability, checks})
	}
	return list
}

// given returns which flags are set.
func (o Options) given() map[string]bool {
	return map[string]bool{
		"-artifact": o.Artifact != "", "-missing": o.Missing != "", "-attested": o.Attested != "",
		"-exits": o.Exits != nil, "-talks": o.Talks != nil, "-fails": o.Fails != nil,
		"-stubborn": o.Stubborn != nil, "-shows": o.Shows != nil, "-shows-hosts": o.ShowsHosts != nil, "-mounts": o.Mounts,
		"-holds": o.Backend.Holds != nil, "-change": o.Backend.Change != nil, "-foreign": o.Backend.Foreign != nil,
		"-data-plane": o.DataPlane, "-query": o.Query != "", "-empty-query": o.Empty != "", "-invalid-query": o.Invalid != "",
		"-shell": o.Shell != nil, "-want": o.Want != nil, "-stale-query": o.Stale != "",
		"-backend-stop and -backend-start": o.Backend.Stop != nil, "-backend-slow": o.Backend.Slow != nil,
	}
}

// missingFlags returns the flags that a check lacks, and what they provide. It returns none if the driver lacks the
// capability, which the check itself reports.
func (v *verifier) missingFlags(d sdk.Description, check string) (flags, what []string) {
	given := v.options.given()
	given["-written"] = v.options.Backend.Written != nil || slices.Contains(d.Capabilities, sdk.CapLogs)
	for _, n := range slices.Concat(needs, scriptNeeds()) {
		if n.kind != "" && n.kind != d.Kind || given[n.flag] || !slices.Contains(strings.Fields(n.checks), check) {
			continue
		}
		if n.capability != "" && !slices.Contains(d.Capabilities, n.capability) {
			return nil, nil
		}
		flags, what = append(flags, n.flag), append(what, n.what)
	}
	return flags, what
}

// possible returns the check. If options are missing, it returns a check that is skipped and names them.
func (v *verifier) possible(d sdk.Description, c sdktest.Check) sdktest.Check {
	flags, what := v.missingFlags(d, c.Name)
	if flags == nil {
		return c
	}
	c.Run = func(t sdktest.T) {
		t.Skipf("not run: it needs %s; give %s", strings.Join(what, ", and "), strings.Join(flags, ", and "))
	}
	return c
}
