package simulate

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// unused has the operations of the API that the operator does not use yet, by the reason.
var unused = map[string]string{
	"the nodes see all files of the client":                   "find-missing-pieces upload-piece",
	"customers would have to come through a floating address": "remove-address resume-address",
	"it needs the scanner, which takes minutes to build": "remove-advisories import-advisories import-bill " +
		"add-document put-deadlines start-patch cancel-patch run-patch triage reopen-vulnerability",
	"it needs a receiver of the audit log": "delete-stream put-stream",
	"it needs a certificate authority":     "renew-host-certificate",
	"it needs an identity provider":        "sign-in",
	"it needs a Git server that the nodes reach": "delete-source put-source pause-source plan-source resume-source " +
		"sync-source source-webhook",
	"it changes nothing but the log, and lasts until it is interrupted": "open-forward",

	"it needs a container engine": "describe-images find-hostnames open-exec exec-input",
	"it needs a shared backend":   "resume-targets give-up-target accept-target",
	"it needs a terminal":         "session-input pipes-input",
	"a history is over before a schedule matters": "delete-backup-schedule put-backup-schedule delete-schedule " +
		"put-schedule pause-task resume-task",
	"it needs a job that runs long enough": "cancel-backup-job cancel-task-run",
	"it needs load":                        "resume-scaling override-scaling simulate-scaling",
	"customers cannot see its effect": "check-backups replay-policies save-snapshot " +
		"drill prune-snapshots verify-snapshot repair-store",
	"members are fixed when a history begins": "cluster-init cluster-join cluster-leave " +
		"create-join-token revoke-join-token",
	"no history reverts a disk":                     "accept-volumes",
	"a history cannot keep a printed key in a file": "set-recovery-key adopt-secret-keys",
	"the judge has no promise for it": "except-policy revoke-exception remove-secret remove-volume " +
		"rename-volume set-service-maintenance delete-services",
}

func TestEveryOperationIsUsedOrListed(t *testing.T) {
	t.Parallel()
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	text, err := os.ReadFile("../../docs/openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	if err != nil {
		t.Fatal(err)
	}
	named := map[string]int{}
	count := func(ids string) {
		for id := range strings.FieldsSeq(ids) {
			named[id]++
		}
	}
	for _, ids := range unused {
		count(ids)
	}
	drawn := map[*operation]bool{}
	for seed := range uint64(60) {
		for _, s := range append(Draw(4*seed, false).Steps, Draw(2*seed+1, false).Steps...) {
			drawn[operationOf(s)] = true
		}
	}
	for o := range drawn {
		count(o.uses)
	}
	for _, methods := range document.Paths {
		delete(methods, "get")
		for _, o := range methods {
			if named[o.OperationID] != 1 {
				t.Errorf("%s must be drawn from the table in operations.go, or be in the list unused", o.OperationID)
			}
			delete(named, o.OperationID)
		}
	}
	for id := range named {
		t.Errorf("the API has no operation %s", id)
	}
}
