package sdktest_test

import (
	"slices"
	"testing"
)

// typical are the faults that drivers for Nomad, Terraform and CSI have had, transferred to instar's contract. report
// is a path at github.com, if there is one. The failed check must have the words of says.
var typical = map[wrong]struct{ report, says string }{
	// Compute.
	{"lists what it remembers", "list/complete-after-restart"}: {
		"shoenig/nomad-pledge-driver/pull/44", "List of a fresh process does not have",
	},
	{"creates twice after a restart", "create/same-id-once-after-restart"}: {
		"sevensolutions/nomad-iis/issues/21", "in a new process: it was created again",
	},
	{"an exited instance is started again", "create/exited"}: {
		"hashicorp/nomad/issues/10449", "after the exit: it was created again",
	},
	{"takes a lost backend for an empty one", "backend/lost"}: {
		"hashicorp/nomad/issues/1859", "List without the backend",
	},
	{"loses the exit status", "destroy/exited"}: {
		"hashicorp/nomad-driver-podman/issues/391", "want a status other than 0",
	},
	{"does not report exits", "watch/exit"}: {
		"hashicorp/nomad-driver-podman/pull/187", "Watch did not report",
	},
	{"destroy waits for a stubborn instance", "destroy/stubborn"}: {
		"hashicorp/nomad-driver-podman/pull/454", "and then to kill the instance",
	},
	{"creates twice", "create/cancelled-inside"}: {
		"kubernetes-sigs/vsphere-csi-driver/issues/2507", "2 times",
	},
	{"deletes what exists, and creates it again", "create/same-id-once"}: {
		"kubernetes-sigs/vsphere-csi-driver/pull/3996", "a repeated Create: it was created again",
	},
	{"leaks on a failed create", "create/failed-leaves-nothing"}: {
		"kubernetes-sigs/aws-ebs-csi-driver/issues/754", "which must not exist",
	},
	{"goes on behind a cancelled create", "create/cancelled-then-destroyed"}: {
		"kubernetes-csi/external-provisioner/issues/131", "which must not exist",
	},
	{"destroy is not idempotent", "destroy/unknown-id"}: {
		"ceph/ceph-csi/pull/84", "Destroy of an unknown id",
	},
	{"logs what it is given", "secrets/configure"}: {
		"democratic-csi/democratic-csi/issues/515", "log contains the secret",
	},
	{"calls an unknown id internal", "inspect/unknown-id"}: {
		"goharbor/terraform-provider-harbor/issues/124", "Inspect of an unknown id",
	},
	{"finds ids by their prefix", "destroy/leaves-others"}: {
		"scaleway/terraform-provider-scaleway/issues/2221", "whose id only begins with that",
	},

	// Traffic.
	{"takes the weight 0 for unset", "switch/weights"}: {
		"IBM-Cloud/terraform-provider-ibm/issues/3124", "with weight 0 got",
	},
	{"writes back what it has read without a lock", "apply/concurrent-routes"}: {
		"hashicorp/terraform/issues/9424", "have overwritten each other",
	},
	{"reads only the first page", "apply/concurrent-routes"}: {
		"hashicorp/terraform-provider-aws/issues/28535", "only the first page",
	},
	{"remove is not idempotent", "remove/unknown-route"}: {
		"temporalio/terraform-provider-temporalcloud/pull/247", "Remove of an unknown route",
	},
	{"takes a lost data plane for an empty one", "backend/lost"}: {
		"Cloud-Temple/terraform-provider-cloudtemple/issues/281", "List is empty or incomplete while the data plane is down",
	},
	{"replaces the whole configuration", "backend/foreign"}: {
		"", "configuration that is not its own",
	},
	{"keeps a shared state on one node", "shared/other-node"}: {
		"", "must not keep its state on one node",
	},

	// Metrics.
	{"gives NaN for a value", "query/value"}: {
		"hashicorp/nomad-autoscaler/pull/87", "is NaN",
	},
	{"takes a wrong query for no data", "query/invalid"}: {
		"hashicorp/nomad-autoscaler/issues/321", "an invalid query has the status NO_DATA",
	},
}

func TestTypicalBugsArePlanted(t *testing.T) {
	planted := slices.Concat(wrongCompute, wrongTraffic, wrongMetrics)
	for w := range typical {
		if !slices.Contains(planted, w) {
			t.Errorf("no driver has the fault %q for %s", w.fault, w.check)
		}
	}
}
