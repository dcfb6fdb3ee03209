package telemetry

import (
	"time"

	"github.com/instarhq/instar/core/state"
)

var (
	streamLag = gauge("instar_audit_stream_lag_records",
		"Records of the audit log that the receiver of a stream does not have yet. From the leader only.", "stream")
	streamAge = gauge("instar_audit_stream_lag_seconds",
		"Age of the oldest record that the receiver of a stream does not have yet; 0: it has all. From the leader only.",
		"stream")
	streamFailing = gauge("instar_audit_stream_failing",
		"Whether a stream of the audit log does not work, or does not keep up. From the leader only.", "stream")
	streamFailures = counter("instar_audit_stream_failures_total",
		"Failed attempts to send records by a stream, since this node leads. From the leader only.", "stream")
)

// Stream holds the progress of a stream of the audit log.
type Stream struct {
	Seq      uint64    // the receiver has all records up to this one
	Oldest   time.Time // when the oldest record was written that the receiver does not have; zero: it has all
	Failures uint64
}

func (o output) addStreams(s *Sources, view *state.View, now time.Time) {
	for name, f := range s.Streams() {
		status, _ := state.StreamStates.Get(view, name)
		o.add(streamLag, float64(view.Seq()-min(f.Seq, view.Seq())), name)
		age := 0.0
		if !f.Oldest.IsZero() {
			age = max(0, now.Sub(f.Oldest).Seconds())
		}
		o.add(streamAge, age, name)
		o.addBool(streamFailing, status.Failing != nil, name)
		o.add(streamFailures, float64(f.Failures), name)
	}
}
