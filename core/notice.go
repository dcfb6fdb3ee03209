package core

import "time"

// Notice is one sentence for users about a change in a record: a rollout's phase, a failed instance, an unreachable
// node. It is derived from the log and never stored.
type Notice struct {
	Seq      uint64    `json:"seq"` // of the record, which may have several notices
	Time     time.Time `json:"time"`
	Topic    Topic     `json:"topic"`
	Severity Severity  `json:"severity"`
	Message  string    `json:"message"`
	Service  string    `json:"service,omitempty"`
	Node     string    `json:"node,omitempty"`
	Object   string    `json:"object"` // kind/id
	By       string    `json:"by"`     // the record's principal
	// Remedies are the commands in the Message of a problem; nil: none.
	Remedies *Remedies `json:"remedies,omitempty"`
}

// Topic is what a Notice is about.
type Topic string

// The topics of notices.
const (
	TopicService  Topic = "service"
	TopicRollout  Topic = "rollout"
	TopicInstance Topic = "instance"
	TopicNode     Topic = "node"
	TopicDriver   Topic = "driver"
	TopicMember   Topic = "member"
	TopicLease    Topic = "lease"
	TopicSnapshot Topic = "snapshot"
	TopicRecovery Topic = "recovery"
	TopicPolicy   Topic = "policy"
	TopicSecret   Topic = "secret"
	TopicAudit    Topic = "audit"
	TopicPatching Topic = "patching"
	TopicTask     Topic = "task"
	TopicProblem  Topic = "problem"
	TopicSource   Topic = "source"
)
