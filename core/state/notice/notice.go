// Package notice describes the records of the log in sentences that people read as events. It depends on the records
// only: every node writes the same notices, so a client can resume a stream of them at any node from a sequence number.
package notice

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Before returns the stored object as it was before the record, and false if there was none.
type Before func(kind core.Kind, id string) ([]byte, bool)

// Of returns the notices of a record, in the order of its operations.
func Of(rec *core.Record, before Before) []core.Notice {
	w := &writer{meta: rec.Txn.Meta, seq: rec.Seq, before: before, ops: rec.Txn.Ops}
	for i := range rec.Txn.Ops {
		w.op = &rec.Txn.Ops[i]
		if describe := describers[w.op.Kind]; describe != nil {
			describe(w)
		}
	}
	w.describeDrifts()
	return w.notices
}

// describers add the notices about an operation, by the kind of its object. Other kinds have none.
var describers = map[core.Kind]func(*writer){
	core.KindService:        (*writer).describeService,
	core.KindRollout:        (*writer).describeRollout,
	core.KindVerdict:        (*writer).describeVerdict,
	core.KindInstance:       (*writer).describeReplacement,
	core.KindInstanceStatus: (*writer).describeInstance,
	core.KindRouteStatus:    (*writer).describeRoute,
	core.KindNodeStatus:     (*writer).describeNodeStatus,
	core.KindMachine:        (*writer).describeMachine,
	core.KindNode:           (*writer).describeNode,
	core.KindNodeSettings:   (*writer).describeSettings,
	core.KindMember:         (*writer).describeMember,
	core.KindAddress:        (*writer).describeAddress,
	core.KindLease:          (*writer).describeLease,
	core.KindSchedule:       (*writer).describeSchedule,
	core.KindDrill:          (*writer).describeDrill,
	core.KindRecovery:       (*writer).describeRecovery,
	core.KindScaling:        (*writer).describeScaling,
	core.KindPatching:       (*writer).describePatching,
	core.KindPatch:          (*writer).describePatch,
	core.KindDecision:       (*writer).describeDecision,
	core.KindPolicy:         (*writer).describePolicy,
	core.KindException:      (*writer).describeException,
	core.KindViolation:      (*writer).describeViolation,
	core.KindTask:           (*writer).describeTask,
	core.KindTaskRun:        (*writer).describeTaskRun,
	core.KindRefusal:        (*writer).describeRefusal,
	core.KindAssessment:     (*writer).describeAssessment,
	core.KindTriage:         (*writer).describeTriage,
	core.KindBlocked:        (*writer).describeBlocked,
	core.KindSecret:         (*writer).describeSecret,
	core.KindVolume:         (*writer).describeVolume,
	core.KindEnvironment:    (*writer).describeEnvironment,
	core.KindCertificate:    (*writer).describeCertificate,
	core.KindVolumeSnapshot: (*writer).describeVolumeSnapshot,
	core.KindVolumeMove:     (*writer).describeVolumeMove,
	core.KindVolumeReplica:  (*writer).describeVolumeReplica,
	core.KindVolumeRestore:  (*writer).describeVolumeRestore,
	core.KindStream:         (*writer).describeStream,
	core.KindStreamStatus:   (*writer).describeStreamStatus,
	core.KindSource:         (*writer).describeSource,
	core.KindSourceStatus:   (*writer).describeSourceStatus,
	core.KindProblem:        (*writer).describeProblem,
	core.KindBill:           (*writer).describeSBOM,
	core.KindAdvisories:     (*writer).describeAdvisories,
	core.KindMatching:       (*writer).describeMatching,
}

// writer collects the notices of one record.
type writer struct {
	meta    core.Meta
	seq     uint64
	before  Before
	ops     []core.Op
	op      *core.Op // the operation that is being described
	notices []core.Notice
	drifts  []serviceDrift
}

// add adds a notice about the object of the current operation.
func (w *writer) add(topic core.Topic, severity core.Severity, about core.Notice, format string, args ...any) {
	about.Seq, about.Time, about.By = w.seq, w.meta.When(), w.meta.Principal
	about.Topic, about.Severity, about.Message = topic, severity, fmt.Sprintf(format, args...)
	about.Object = string(w.op.Kind) + "/" + w.op.ID
	w.notices = append(w.notices, about)
}

// newObject returns the object that the current operation writes, and false if it deletes one.
func newObject[T any](w *writer, table state.Table[T]) (T, bool) { return table.Decode(w.op) }

// oldObject returns the object as it was before the record; nil if there was none, or if it cannot be decoded.
func oldObject[T any](w *writer) *T {
	data, there := w.before(w.op.Kind, w.op.ID)
	if !there {
		return nil
	}
	var v T
	if json.Unmarshal(data, &v) != nil {
		return nil
	}
	return &v
}

// otherObject returns any object as it is after the record; nil if there is none, or if it cannot be decoded.
func otherObject[T any](w *writer, kind core.Kind, id string) *T {
	var data []byte
	if i := slices.IndexFunc(w.ops, func(op core.Op) bool { return op.Kind == kind && op.ID == id }); i >= 0 {
		data = w.ops[i].Value
	} else {
		data, _ = w.before(kind, id) // without it, there is nothing to decode
	}

	var v T
	if json.Unmarshal(data, &v) != nil {
		return nil
	}
	return &v
}

// withReason returns ": " and the reason, or nothing if there is none.
func withReason(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}
