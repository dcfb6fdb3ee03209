package driverhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// A driver, or a program that it runs, may quote its configuration in any text for people. These texts go to viewers
// and to the audit log, so each of them passes a function of this file.

// noteSecrets must be called before a process gets a configuration. The secrets of earlier ones stay: a process that
// refuses a configuration continues with its last one, also after a restart of the daemon.
func (t *target) noteSecrets(s *session, config json.RawMessage) {
	configs := []json.RawMessage{config}
	if t.secrets == nil {
		proxy, _ := json.Marshal(outbound.Proxy()) // a text; the driver inherits it
		t.secrets = nodesettings.Values{"outbound.proxy": {Name: "proxy", JSON: proxy}}
		accepted, _ := os.ReadFile(filepath.Join(t.dir, acceptedFile)) // a new target has none
		configs = append(configs, accepted)
	}

	for _, config := range configs {
		for name, value := range nodesettings.OfTarget(t.key.kind, t.key.driver, config) {
			t.secrets[fmt.Sprintf("%s=%s", name, value.JSON)] = value
		}
	}
	t.scrubber.Store(t.secrets.Scrubber([]core.Driver{s.public, {
		Kind: t.key.kind, Name: t.key.driver, Target: t.attributes, // a new version may have removed one
	}}))
}

// scrub masks the credentials of the target in a text of its driver, and names the target in its hints.
func (t *target) scrub(text string) string { return t.nameInHints(t.scrubber.Load().Replace(text)) }

func (t *target) nameInHints(text string) string {
	return setting.ForTarget(text, setting.Target(t.key.kind, t.key.driver, t.key.name))
}

type requestKey struct{}

// withRequest marks a call whose argument a user has written. A driver may quote that in its answer.
func withRequest[T any](ctx context.Context, request T) context.Context {
	return context.WithValue(ctx, requestKey{}, func() string {
		text, _ := json.Marshal(request) // without it, more is masked
		return string(text)
	})
}

// scrubAnswer is scrub for a text that a call returns.
func (t *target) scrubAnswer(ctx context.Context, text string) string {
	scrubber := t.scrubber.Load()
	if request, isMarked := ctx.Value(requestKey{}).(func() string); isMarked && scrubber.Replace(text) != text {
		scrubber = scrubber.Except(request())
	}

	// A hint may name a file of the driver. Its directory is no secret, also if a sensitive value such as the name of a
	// bucket is "instar".
	dir := t.stateDir() + "/"
	parts := strings.Split(text, dir)
	for i, part := range parts {
		parts[i] = scrubber.Replace(part)
	}
	return t.nameInHints(strings.Join(parts, dir))
}

// scrubError is scrub for the error of a call. It also names the node's proxy or CA, of which drivers know nothing.
func (t *target) scrubError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	advice := outbound.Advice(err.Error())
	if advice == "" && t.scrubAnswer(ctx, err.Error()) == err.Error() {
		return err
	}

	typed := &sdk.Error{Code: sdk.CodeInternal, Message: err.Error()}
	errors.As(err, &typed)
	clean := &sdk.Error{
		Code: typed.Code, Message: t.scrubAnswer(ctx, typed.Message) + advice, Attribute: typed.Attribute,
		RetryAfter: typed.RetryAfter,
	}

	// Other causes still have the credentials.
	for _, end := range []error{context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, end) {
			clean.Err = end
		}
	}
	return clean
}

// explanations are the attributes of a target's health that are texts for people.
var explanations = []string{
	sdk.UnlimitedCPU, sdk.UnlimitedMemory, sdk.UnsupportedSplit, sdk.UnsupportedCounts, sdk.UnsupportedFreeze,
	sdk.UnsupportedScan, sdk.UnsupportedLocks, sdk.UnsupportedProjects, sdk.UnsupportedUsage, sdk.UnsupportedSecrets,
}

// scrubHealth leaves the masking of the reason to setStatus, which also gets reasons from elsewhere.
func (t *target) scrubHealth(health sdk.Health) sdk.Health {
	health.Reason += outbound.Advice(health.Reason)
	health.Attributes = maps.Clone(health.Attributes)
	for _, name := range explanations {
		if text := health.Attributes[name]; text != "" {
			health.Attributes[name] = t.scrub(text)
		}
	}
	return health
}

func (t *target) scrubInstance(instance sdk.Instance) sdk.Instance {
	instance.WaitsFor = t.scrub(instance.WaitsFor)
	if instance.Exit != nil {
		instance.Exit.Message = t.scrub(instance.Exit.Message)
	}
	if instance.Readiness != nil {
		instance.Readiness.Reason = t.scrub(instance.Readiness.Reason)
	}
	t.scrubDrift(instance.Drift)
	return instance
}

func (t *target) scrubDrift(drift *sdk.Drift) {
	if drift == nil {
		return
	}

	drift.Unknown = t.scrub(drift.Unknown)
	for i, change := range drift.Changes {
		drift.Changes[i] = t.scrub(change)
	}
}

// scrubLines masks the output of an instance, which may be that of a tool that got the target's credentials. A process
// or a container never gets them. Its output stays as it is, so that it cannot try words.
func (t *target) scrubLines(pass func(sdk.LogLine) error) func(sdk.LogLine) error {
	if driver, _ := t.described(); driver.Can(core.CapProcesses) || driver.Can(core.CapContainers) {
		return pass
	}

	return func(line sdk.LogLine) error {
		line.Text = t.scrubber.Load().Replace(line.Text)
		return pass(line)
	}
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
