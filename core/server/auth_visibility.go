package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// An operation that one role may not call can return data that is also in the answers of other operations. These functions remove it
// there.

// seesPast reports whether a role may see who has changed something, when and why, and earlier versions of objects.
func seesPast(role core.AccessRole) bool { return rules["list-records"].allows(role) }

// seesOutput reports whether a role may see the output of instances.
func seesOutput(role core.AccessRole) bool { return rules["instance-logs"].allows(role) }

// shownBy has the operation that returns the objects of each kind. Roles that may not call it do not see them in streams either. Other
// kinds are visible in the audit log only.
var shownBy = map[core.Kind]string{
	core.KindService: "show-service", core.KindRevision: "show-revision", core.KindConfig: "show-config",
	core.KindInstance: "show-instance", core.KindInstanceStatus: "show-instance", core.KindRollout: "show-rollout", core.KindCheck: "show-rollout", core.KindVerdict: "show-rollout",
	core.KindRoute: "show-route", core.KindRouteStatus: "show-route", core.KindNode: "list-nodes", core.KindDriver: "list-drivers",
	core.KindCluster: "cluster-status", core.KindMember: "list-cluster-nodes", core.KindNodeStatus: "list-cluster-nodes", core.KindMachine: "list-cluster-nodes", core.KindLease: "cluster-status",
	core.KindCheckpoint: "list-checkpoints", core.KindSchedule: "list-schedules", core.KindDrill: "list-schedules", core.KindRecovery: "show-recovery", core.KindFinding: "show-recovery",
	core.KindTask: "list-tasks", core.KindTaskRun: "list-task-runs", core.KindVolume: "list-volumes",
	core.KindVolumeSnapshot: "list-volume-snapshots", core.KindVolumeRestore: "list-volume-snapshots", core.KindVolumeStatus: "list-volume-snapshots",
	core.KindScaling: "show-service", core.KindDecision: "show-service", core.KindPatching: "show-service",
	core.KindPatch:  "show-patch",
	core.KindPolicy: "list-policies", core.KindPolicySet: "list-policies", core.KindRefusal: "list-records", // its id has the author
	core.KindException: "list-exceptions", core.KindViolation: "list-violations",
	core.KindBill: "list-bills", core.KindAdvisories: "list-advisories", core.KindMatching: "list-advisories", core.KindSignatures: "show-revision",
	core.KindAssessment: "list-vulnerabilities",
	core.KindTriage:     "list-triage", core.KindBlocked: "list-blocked", core.KindDeadlines: "list-vulnerabilities",
	core.KindSecret: "list-secrets", core.KindSecretValue: "list-records", core.KindRecoveryKey: "list-records",
	core.KindCertificate: "list-certificates", core.KindEnvironment: "list-environments",
	core.KindToken: "list-tokens", core.KindJoinToken: "list-join-tokens",
	core.KindSource: "list-sources", core.KindSourceStatus: "list-sources",
	core.KindStream: "list-streams", core.KindStreamStatus: "list-streams",
}

// checkPastAccess refuses reads with at= to roles that may not read the audit log.
func checkPastAccess(c identity.Caller, r *http.Request) error {
	at, _ := strconv.ParseUint(r.URL.Query().Get("at"), 10, 64) // the operation refuses an invalid number
	if r.Method != http.MethodGet || at == 0 || seesPast(c.Role) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s has the role %s, which does not allow earlier versions of objects; %s", c.Principal, c.Role, rules["list-records"].needs()).
		WithHint("leave out at")
}

// history is the range of records that are older than a stream.
type history struct{ from, to uint64 }

// visibleEvent returns one write of a record as the caller may see it; false: not at all. A caller that may not read the audit log gets
// only those objects of the history that have not changed since.
func (s *server) visibleEvent(ctx context.Context, rec *core.Record, o *core.Op, past history) (core.Event, bool) {
	caller := readerOf(ctx)
	role := caller.Role
	event := core.Event{Seq: rec.Seq, Kind: o.Kind, ID: o.ID, Delete: o.Delete, Meta: rec.Txn.Meta, Object: o.Value}
	if o.Delete && o.IfSeq == 0 { // a precondition, not a deletion
		return event, false
	}
	if !rules[cmp.Or(shownBy[o.Kind], "list-records")].allows(role) || !s.readsOp(ctx, rec.Seq, o) {
		return event, false
	}
	if !seesPast(role) {
		event.Meta = core.Meta{}
		if rec.Seq > past.to {
			event.Meta.Time = rec.Txn.Meta.Time
		} else if !s.isCurrent(ctx, rec.Seq, o, past) {
			return event, false
		}
	}
	event.Object = visibleJSON(&caller.Caller, o.Value)
	return event, true
}

// readsOp reports whether the object that a record writes or deletes is within the limit of the caller's token.
func (s *server) readsOp(ctx context.Context, seq uint64, o *core.Op) bool {
	caller := readerOf(ctx)
	if !caller.LimitReads || !o.Delete {
		return caller.readsStored(o.Kind, o.ID, o.Value)
	}
	before, err := s.Store.Get(ctx, o.Kind, o.ID, seq-1)
	return err == nil && caller.readsStored(o.Kind, o.ID, before.Value)
}

// visibleJSON removes what the caller's role may not see from an answer or an object.
func visibleJSON(c *identity.Caller, data []byte) []byte {
	if !seesOutput(c.Role) {
		data = core.WithoutOutput(data)
	}
	if !seesPast(c.Role) && c.Role != "" { // a caller without a role gets only its own sign-in
		data = withoutAuthors(data, c.Principal)
	}
	return data
}

// isCurrent reports whether an object has not changed since a record. A deletion counts only for a client that resumes, as it may have the
// object.
func (s *server) isCurrent(ctx context.Context, seq uint64, o *core.Op, past history) bool {
	now, err := s.Store.Get(ctx, o.Kind, o.ID, 0)
	if o.Delete {
		return past.from > 0 && core.IsNotFound(err)
	}
	return err == nil && now.Seq == seq
}

// hideRestricted is a huma.Transformer, which huma calls for every answer except streams.
func hideRestricted(ctx huma.Context, _ string, answer any) (any, error) {
	caller := identity.CallerOf(ctx.Context())
	if seesOutput(caller.Role) && seesPast(caller.Role) {
		return answer, nil
	}
	data, err := json.Marshal(answer)
	if err != nil {
		return nil, err
	}
	if visible := visibleJSON(&caller, data); !bytes.Equal(visible, data) {
		return json.RawMessage(visible), nil
	}
	return answer, nil
}
