package core

import "time"

// The kinds of objects that bring the audit log to systems of others.
const (
	KindStream       Kind = "audit_stream"        // Stream, by its name
	KindStreamStatus Kind = "audit_stream_status" // StreamStatus, by the stream's name
)

// StreamContent is what a stream sends.
type StreamContent string

// What streams send.
const (
	StreamRecords     StreamContent = "records"     // every record of the log, in order
	StreamCheckpoints StreamContent = "checkpoints" // signed tree heads, for auditors
	StreamNotices     StreamContent = "notices"     // sentences about what needs people or went back; since level 6
)

// Stream sends the audit log to a system outside the cluster. The leader sends it.
type Stream struct {
	Format  int           `json:"format"`
	Name    string        `json:"name"`
	Content StreamContent `json:"content,omitempty"` // default: records
	// syslog://…, https://…, s3://…, azblob://…, or a directory; no secret in it
	URL string `json:"url"`
	// Every is the time for which records are collected before they are sent, or the interval of checkpoints.
	Every Duration `json:"every,omitempty"`
	// Records sends a checkpoint also when the log has grown by so many; 0: never for that.
	Records int `json:"records,omitempty"`
	// Retain is the time for which S3 refuses to change or delete the written objects; 0: the bucket's setting.
	Retain Duration `json:"retain,omitempty"`
	// Template is the JSON that the receiver of notices expects, with $text in a string; empty: an array of notices.
	Template string `json:"template,omitempty"`
}

// StreamStatus is the position of a stream. The leader writes it only from time to time, to keep the log small. So a
// new leader may send the last records again.
type StreamStatus struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	Seq    uint64 `json:"seq"` // the receiver has everything up to this record
	// Sent is when the receiver accepted the record Seq.
	Sent time.Time `json:"sent,omitzero"`
	// Credentials are the files that the node had for the receiver, by name. A leader that lacks one sends nothing.
	Credentials []string `json:"credentials,omitempty"`
	Failing     *Failing `json:"failing,omitempty"`
}

// StreamView is a stream with its status.
type StreamView struct {
	Stream
	Status StreamStatus `json:"status"`
	// Behind is the number of records after Status.Seq. The receiver has most of them, unless Status reports a failure.
	Behind uint64 `json:"behind"`
}
