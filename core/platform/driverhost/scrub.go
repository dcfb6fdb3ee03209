package driverhost

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// A driver may quote its configuration in errors and in its health, and these go to the audit log.

// noteSecrets must be called before a process gets a configuration.
func (t *target) noteSecrets(s *session, config json.RawMessage) {
	t.scrubber.Store(nodesettings.OfTarget(t.key.kind, t.key.driver, config).Scrubber([]core.Driver{s.public}))
}

// scrub masks the credentials of the target in a text of its driver, and names the target in its hints.
func (t *target) scrub(text string) string {
	if scrubber := t.scrubber.Load(); scrubber != nil {
		text = scrubber.Replace(text)
	}
	return setting.ForTarget(text, setting.Target(t.key.kind, t.key.driver, t.key.name))
}

// addHint adds the hint to a refusal that names a list of the target. Not every driver writes one.
func addHint(schema sdk.Schema, err error) error {
	refusal, isTyped := errors.AsType[*sdk.Error](err)
	if !isTyped || refusal.Code != sdk.CodeInvalidConfig || strings.Contains(refusal.Message, setting.Advice) {
		return err
	}

	name, _, _ := strings.Cut(refusal.Attribute, "[")
	attribute, _ := schema.Attribute(name)
	if attribute.AllowedBy == "" || !strings.Contains(refusal.Message, attribute.AllowedBy) {
		return err
	}
	return sdk.InvalidConfig(refusal.Attribute, "%s; %s", refusal.Message, setting.Allow(attribute.AllowedBy, "VALUE"))
}

// scrubError is scrub for the error of a call.
func (t *target) scrubError(err error) error {
	if err == nil || t.scrub(err.Error()) == err.Error() {
		return err
	}

	typed := &sdk.Error{Code: sdk.CodeInternal, Message: err.Error()}
	errors.As(err, &typed)
	return &sdk.Error{
		Code: typed.Code, Message: t.scrub(typed.Message), Attribute: typed.Attribute, RetryAfter: typed.RetryAfter,
	}
}
