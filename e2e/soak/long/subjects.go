package main

import (
	"path"
	"slices"
	"strings"
)

// subject names the long tests of a part of the product.
type subject struct {
	paths string // beginnings of paths; the longest one that matches a file counts
	tests string // patterns for matches; the most telling ones come first
}

var subjects = []subject{
	// What every test passes through.
	{"core/ cmd/ proto/ go.mod", "e2e/rollouts e2e/cluster"},
	{"core/deploy/ core/decide/ core/node/agent/ core/spec/", "e2e/rollouts e2e/environments core/daemon/features"},
	{
		"core/decide/answers/ core/node/agent/tally/",
		"e2e/rollouts/verdict* e2e/rollouts/broken_release e2e/verdict e2e/rollouts",
	},
	{"core/daemon/ core/state/", "core/daemon core/daemon/features e2e/cluster e2e/rollouts"},
	{"core/server/ core/api/", "core/daemon e2e/access e2e/rollouts"},
	{"core/server/console/", "e2e/console"},
	{"cmd/instar/", "e2e/guides e2e/rollouts"},
	{"core/observe/ cmd/instar/internal/observe/", "e2e/rollouts/status e2e/console e2e/rollouts"},
	{"core/observe/losses/", "e2e/cluster/cluster_check"},
	{"core/node/output/ core/platform/tunnel/", "e2e/rollouts/forward e2e/rollouts/logs e2e/drivers/docker_exec"},
	{"core/deploy/tasks/ cmd/instar/internal/task/", "e2e/rollouts/task* e2e/environments/environment_task"},
	{"core/feature/gitsource/ core/platform/git/", "e2e/rollouts/git* e2e/volumes/turns_git"},
	{
		"core/feature/scaling/ core/scale/ core/decide/measure/ core/observe/measurements/ plugins/metrics/",
		"e2e/rollouts/scaling* e2e/rollouts/measurements e2e/rollouts/rollout_analysis",
	},

	// The cluster and its machines.
	{
		"raftstore/ core/cluster/ core/deploy/nodes/ core/node/departure/ core/platform/heartbeat/ " +
			"core/platform/clock/ core/platform/systemd/ cmd/instard/ cmd/instar/internal/cluster/ packaging/",
		"e2e/cluster",
	},
	{"raftstore/giveway core/deploy/nodes/flapping core/platform/mesh/", "e2e/volumes/half_broken* e2e/cluster"},
	{"core/node/shutdown/", "e2e/cluster/shutdown* e2e/cluster"},
	{
		"core/node/settings/ core/platform/nodesettings/ core/daemon/nodeconfig/ cmd/internal/trial/ " +
			"cmd/instar/internal/cluster/setup/ core/platform/outbound/",
		"e2e/*/settings* e2e/cluster/cluster_up e2e/drivers/vendor* e2e/cluster/wrong_address",
	},
	{
		"core/pool core/state/pools core/cluster/machines core/cluster/members/machines core/decide/rollout/pool " +
			"core/deploy/planning/pool core/feature/scaling/fit cmd/instar/internal/deploy/modules/pool/ e2e/lib/light/",
		"e2e/cluster/pool*",
	},

	// Data.
	{
		"core/feature/volumes/ core/node/volumes/ core/decide/keep/ core/platform/guard/ core/volume",
		"e2e/volumes e2e/backups e2e/guests",
	},
	{
		"core/platform/volumedir/ core/platform/btrfs/ core/platform/transfer/",
		"core/platform/volumedir core/platform/transfer core/node/volumes/replica e2e/volumes e2e/backups",
	},
	{
		"core/platform/compare/ core/node/volumes/replica/",
		"e2e/volumes/volume_verify core/node/volumes/replica e2e/volumes/volume_copies e2e/volumes/volume_move* e2e/volumes",
	},
	{"core/node/volumes/fence/", "e2e/volumes/volume_failover e2e/volumes"},
	{"core/node/volumes/disks/", "e2e/volumes/half_broken_disk e2e/volumes"},
	{
		"core/feature/backup/ core/node/volumes/backups/ core/platform/restic/ core/platform/backupindex/ " +
			"core/platform/bucket/ core/platform/snapshotfile/ core/decide/retention/ cmd/instar/internal/backup/ core/backup",
		"e2e/backups e2e/drills",
	},
	{
		"core/feature/backup/drill/ core/daemon/sandboxed/ core/platform/sandbox/ core/platform/unsaved/ " +
			"cmd/internal/drilltext/ core/backup_drill core/backup_unsaved",
		"e2e/drills e2e/guests/drill",
	},
	{
		"core/deploy/ensembles/ core/decide/turn/ core/ensemble cmd/instar/internal/deploy/modules/ e2e/lib/patroni/",
		"e2e/volumes/turns* e2e/*/ensemble e2e/postgres",
	},

	// Projects, routes and calls.
	{"cmd/instar/internal/deploy/", "e2e/rollouts e2e/compose e2e/guides"},
	{
		"core/platform/compose core/platform/passwords cmd/instar/internal/deploy/project core/spec/overlay",
		"e2e/compose/TestBesideCompose e2e/compose e2e/guides/compose",
	},
	{
		"cmd/instar/internal/deploy/build core/build core/spec/build core/platform/dockerfile",
		"e2e/compose/build e2e/compose/TestBesideCompose",
	},
	{"core/deploy/environments/ core/node/links/", "e2e/environments e2e/compose/network"},
	{"plugins/traffic/ core/decide/routeset/ core/internal/filters/", "e2e/routes e2e/environments/links*"},
	{"plugins/traffic/relay/ core/node/relay/", "e2e/cluster/wrong_address e2e/environments e2e/routes"},
	{"plugins/traffic/keepalived/ core/node/addresses/", "e2e/routes/address*"},
	{"core/platform/firewall/", "e2e/routes/firewall*"},
	{"core/feature/acme/ examples/route53/", "e2e/routes/certificate*"},

	// Access, audit and patching.
	{
		"core/audit/ core/feature/auditlog/ core/feature/policies/ core/policy/ core/decide/signature/ " +
			"core/platform/identity/ core/cluster/secrets/ core/deploy/rights/ cmd/instar/internal/access/ " +
			"cmd/instar/internal/audit/",
		"e2e/access",
	},
	{
		"core/feature/patching/ core/decide/patch/ core/platform/scanner/ cmd/instar/internal/security/ plugins/scanner/",
		"e2e/*/patch* e2e/drivers/derived* e2e/access",
	},

	// Drivers.
	{"core/platform/driverhost/ core/node/artifacts/", "e2e/drivers"},
	{"core/platform/scrub/", "e2e/drivers/credentials e2e/drivers/settings e2e/drivers/vendor*"},
	{"sdk/", "plugins/metrics plugins/libvirt plugins/ec2 plugins/kubernetes e2e/drivers e2e/guides/driver*"},
	{"sdk/scan/", "plugins/scanner"},
	{"cmd/instar/internal/driver/ examples/driver-", "e2e/guides/driver* e2e/drivers/vendor*"},
	{"core/node/uploads/", "e2e/drivers/upload*"},
	{"plugins/compute/process/", "plugins/compute/process e2e/drivers/drift_process e2e/rollouts"},
	{"plugins/compute/docker/", "plugins/compute/docker e2e/*/*docker* e2e/drivers/derived* e2e/compose"},
	{"plugins/compute/terraform/ cmd/terraform-provider-instar/", "e2e/*/*terraform*"},
	{"plugins/libvirt/", "e2e/drivers/libvirt* e2e/guests e2e/cluster/upgrade_guest"},
	{"plugins/kubernetes/", "e2e/drivers/kubernetes e2e/drivers/remote*"},
	{"plugins/ec2/", "e2e/drivers/ec2"},

	{"examples/ README.md", "e2e/guides e2e/demo"},
	{"packaging/site/ docs/README.md", "e2e/console/site"},
	{".goreleaser.yml packaging/narrow/", "packaging"},
	{"e2e/simulate/", "e2e/rollouts/simulate"},
}

// testsOf returns the patterns of the long tests that a change of a file concerns: those beside it, and then those of
// its subject. Another test, or a page beside the code, cannot break the product, so it has no subject.
func testsOf(file string) []string {
	if path.Base(file) == "DESIGN.md" {
		return nil
	}
	beside := []string{path.Dir(file)}
	if strings.HasSuffix(file, "_test.go") {
		return beside
	}

	var longest, tests string
	for _, s := range subjects {
		for prefix := range strings.FieldsSeq(s.paths) {
			if strings.HasPrefix(file, prefix) && len(prefix) > len(longest) {
				longest, tests = prefix, s.tests
			}
		}
	}
	return slices.Concat(beside, strings.Fields(tests))
}
