package sdktest_test

import (
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// wrongCompute are compute drivers with one fault each, and the check that must find it.
var wrongCompute = []wrong{
	{"counts the predecessor as an obstacle", "obstacle/none"},
	{"calls a running instance ready", "readiness/failing"},
	// I4
	{"creates twice", "create/same-id-once"},
	{"creates twice", "create/cancelled-inside"},
	{"creates twice after a restart", "create/same-id-once-after-restart"},
	{"creates twice after a restart", "create/crash-inside"},
	{"creates twice after an outage", "backend/lost-inside-create"},
	{"does not lock", "create/concurrent-same-id"},
	{"leaks on a failed create", "create/failed-leaves-nothing"},
	{"leaks on a cancelled create", "create/cancelled-inside"},
	{"goes on behind a cancelled create", "create/cancelled-then-destroyed"},
	{"does not finish what a cancelled create began", "create/cancelled"},
	{"does not look at its context", "create/cancelled"},
	{"an exited instance is started again", "create/exited"},
	{"forgets what was destroyed", "create/destroyed-id"},
	{"forgets what was destroyed", "destroy/crash-inside"},
	{"destroy is not idempotent", "destroy/leaves-nothing"},
	{"destroy is not idempotent", "destroy/unknown-id"},
	{"destroy leaves it there", "destroy/leaves-nothing"},
	{"destroy leaves it there", "destroy/after-restart"},
	{"destroy leaves it there", "destroy/exited"},
	{"destroy leaves it there", "destroy/concurrent"},
	{"destroy leaves it there", "create/racing-destroy"},
	{"destroy leaves it there", "create/crash-then-destroyed"},
	{"destroy leaves it there", "backend/lost-inside-destroy"},
	{"destroy leaves it there", "watch/create-destroy"},
	{"destroy waits for a stubborn instance", "destroy/stubborn"},
	{"kills at once", "destroy/stubborn"},
	{"destroy does not heed its context", "destroy/cancelled"},
	{"list misses instances", "list/complete-after-restart"},
	{"lists what it remembers", "list/complete-after-restart"},
	{"lists what it remembers", "list/state-lost"},
	{"lists running instances only", "list/by-cluster"},
	{"lists only half of them beside changes", "list/beside-changes"},
	{"lists other clusters' instances", "list/other-cluster"},
	{"lists other clusters' instances", "list/by-cluster"},
	{"destroys another cluster's instance", "list/other-cluster"},
	{"prunes another cluster's instances", "list/other-cluster"},
	{"takes a lost backend for an empty one", "backend/lost"},
	{"takes a lost backend for an empty one", "backend/lost-watch"},
	{"says yes without the backend", "backend/lost"},
	{"blocks on cancel", "backend/slow"},
	{"lists what it remembers", "shared/other-node"},
	{"replaces the whole configuration", "backend/foreign"},
	{"finds ids by their prefix", "destroy/leaves-others"},
	{"deletes what exists, and creates it again", "create/same-id-once"},
	{"loses the exit status", "destroy/exited"},
	// I3
	{"an id with another revision succeeds", "create/other-revision"},
	{"the fingerprint never changes", "fingerprint/stable"},
	{"the fingerprint changes by itself", "fingerprint/stable"},
	{"the fingerprint does not see a hand", "fingerprint/drift"},
	{"has drifted from the beginning", "fingerprint/drift"},
	{"tells drift to Inspect alone", "fingerprint/drift"},
	{"configure ends what runs", "configure/leaves-instances"},
	{"prunes what is in use", "prune/keeps-used"},
	{"destroys all", "destroy/leaves-others"},
	// I7
	{"accepts an older generation of the cluster", "configure/older-generation"},
	{"forgets the generation of the cluster at restart", "configure/older-generation-after-restart"},
	// What is said.
	{"forgets labels", "create/running"},
	{"forgets labels", "inspect/labels"},
	{"running too early", "create/running"},
	{"gives every instance the same address", "create/concurrent-ids"},
	{"healthy without its backend", "probe/lost-backend"},
	{"gives no reason", "probe/lost-backend"},
	{"calls an unknown id internal", "inspect/unknown-id"},
	{"watches late", "watch/present-state"},
	{"does not report exits", "watch/exit"},
	{"streams never end", "streams/end-on-cancel"},
	{"ignores callbacks' errors", "streams/callback-error"},
	{"ignores callbacks' errors", "logs/callback-error"},
	{"ignores callbacks' errors", "probe/callback-error"},
	{"a Watch that ends takes the others along", "watch/independent"},
	{"calls an unknown id internal", "logs/unknown-id"},
	{"forgets output at restart", "logs/after-restart"},
	{"probe blocks on cancel", "probe/at-once"},
	{"following never ends", "logs/follow-ends"},
	{"logs backwards", "logs/in-order"},
	{"usage goes back", "usage/grows"},
	{"resolves anew each time", "resolve/pins"},
	{"ignores the checksum", "resolve/wrong-checksum"},
	{"calls a missing source internal", "resolve/missing-source"},
	{"fetch is not idempotent", "fetch/idempotent"},
	{"an import is of no use", "artifact/export-import"},
	{"import is not idempotent", "artifact/export-import"},
	{"exports another one each time", "artifact/export-import"},
	{"exports nothing for what it does not have", "artifact/export-missing"},
	{"writes before it looks for an artifact", "artifact/export-missing"},
	{"imports what is not the artifact", "artifact/import-wrong"},
	{"keeps what it refuses to import", "artifact/import-wrong"},
	{"calls a wrong artifact internal", "artifact/import-wrong"},
	{"has nothing for a scanner", "content/read"},
	{"has nothing for a scanner", "content/missing"},
	{"has no versions of what does not exist", "versions/missing-source"},
	{"accepts every declaration", "check/schema"},
	{"returns other kinds of evidence", "evidence/attached"},
	{"takes nothing attached for an error", "evidence/none"},
	{"ignores callbacks' errors", "evidence/callback-error"},
	// What instances are given.
	{"mangles unicode", "env/unchanged"},
	{"mangles unicode", "limits/ids"},
	{"refuses long ids", "limits/ids"},
	{"refuses what is not ASCII", "env/any-text"},
	{"truncates at a limit", "limits/env"},
	{"does not replace placeholders", "env/unchanged"},
	{"passes unknown placeholders on", "env/unknown-placeholder"},
	{"a mount may be anywhere", "mount/stays-inside"},
	{"expands placeholders in mounted files", "mount/unchanged"},
	{"ignores Expand of mounts", "mount/expanded"},
	{"ignores hosts", "hosts/given"},
	{"takes any host", "hosts/invalid"},
	{"ignores the command", "command/replaces"},
	{"passes every health command", "health/command"},
	{"ends a command before its timeout", "stop/command"},
	{"opens the ports of a project", "project/closed"},
	{"describes a missing image", "image/described"},
	{"finds a missing directory", "volume/found"},
	{"loses the status of a command", "exec/status"},
	{"attaches to any instance", "terminal/attach"},
	{"keeps a program running without its client", "terminal/hang-up"},
	{"reads an upload only in Fetch", "upload/kept"},
	{"leaves an attribute to chance in a drill", "sandbox/declared"},
	{"has files of its own in a volume", "processes/see-node"},
	{"has files of its own in a volume", "containers/nested-mount"},
	// What is refused.
	{"makes what it refuses", "create/unknown-attribute"},
	{"accepts unknown attributes", "create/unknown-attribute"},
	{"accepts unknown attributes", "create/schema"},
	{"accepts values of a wrong type", "create/schema"},
	{"names the wrong attribute", "create/unknown-attribute"},
	{"wrong code for a wrong configuration", "create/schema"},
	{"panics on empty input", "limits/empty"},
	{"accepts unknown attributes", "configure/unknown-attribute"},
	{"accepts unknown attributes", "configure/schema"},
	{"is lost after a refused Configure", "configure/schema"},
	{"a second Configure is refused", "configure/idempotent"},
	{"describes itself only when it is configured", "describe/before-configure"},
	// What is left, and what is told.
	{"leaks files", "leaks/state-directory"},
	{"leaks what the process holds", "leaks/process"},
	{"keeps what it was given", "destroy/leaves-no-data"},
	{"shows what it was given", "secrets/instance"},
	{"repeats the environment in an error", "secrets/instance"},
	{"repeats a secret in an error", "secrets/workload"},
	{"logs what it is given", "secrets/workload"},
	{"logs what it is given", "secrets/configure"},
	{"its secret has a default", "describe/complete"},
	{"takes secrets for placeholders", "secrets/given"},
	{"empties an own volume", "volume/joined"},
	{"destroys volumes", "volume/given"},
	{"keeps digests of secrets", "secrets/not-kept"},
}

// wrongWithoutLogs are drivers without logs, so that the checks read the output of instances from the backend.
var wrongWithoutLogs = []wrong{
	{"mangles unicode", "env/unchanged"},
	{"does not replace placeholders", "env/unchanged"},
	{"expands placeholders in mounted files", "mount/unchanged"},
	{"truncates at a limit", "limits/env"},
}

func TestWrongComputeDriversWithoutLogs(t *testing.T) {
	t.Parallel()
	mustAllFail(t, wrongWithoutLogs, func(fault string) []sdktest.Check {
		return sdktest.ComputeChecks(soundComputeFixture(fault, true, withoutLogs))
	})
}

func TestWrongComputeDrivers(t *testing.T) {
	t.Parallel()
	mustAllFail(t, wrongCompute, func(fault string) []sdktest.Check {
		return sdktest.ComputeChecks(soundComputeFixture(fault, true, direct[sdk.Compute]))
	})
}
