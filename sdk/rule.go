package sdk

import (
	"context"
	"sync/atomic"
)

// SourceRule says which files of the node an artifact may come from. A driver whose sources are paths calls
// SourceRuleOf in Resolve. For a forbidden path it returns InvalidConfig at "artifact.source", whether the file exists
// or not. The rule does not apply to other sources, such as URLs.
type SourceRule struct {
	// Private are directories that must not be read, also not through links: they have the daemon's data and its keys.
	Private []string
	// Public allows only files that every user of the node may read, or that are below a directory that the target's
	// configuration allows. It is set for all callers but the node's administrators.
	Public bool
	// Held is set, with Public, if the caller already has access to the artifact with the given checksum. Only then may
	// the driver take it from its own store.
	Held bool
}

type ruleKey struct{}

type ruleValue struct {
	rule  SourceRule
	asked atomic.Bool
}

// WithSourceRule returns a context for Resolve with a rule, and a function that reports whether the driver has called
// SourceRuleOf. A driver that has not does not support such rules.
func WithSourceRule(ctx context.Context, rule SourceRule) (_ context.Context, asked func() bool) {
	v := &ruleValue{rule: rule}
	return context.WithValue(ctx, ruleKey{}, v), v.asked.Load
}

// SourceRuleOf returns the rule for a call of Resolve. The zero rule allows every file that the driver can read.
func SourceRuleOf(ctx context.Context) SourceRule {
	v, ok := ctx.Value(ruleKey{}).(*ruleValue)
	if !ok {
		return SourceRule{}
	}
	v.asked.Store(true)
	return v.rule
}

// PeekSourceRule returns the rule of a context, or false if it has none. Unlike SourceRuleOf it does not count as a
// call of the driver. Proxies use it.
func PeekSourceRule(ctx context.Context) (SourceRule, bool) {
	v, ok := ctx.Value(ruleKey{}).(*ruleValue)
	if !ok {
		return SourceRule{}, false
	}
	return v.rule, true
}
