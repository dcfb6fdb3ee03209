package driverhost

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// The configuration of a target has the defaults of one version of its driver, and a process may run another one. The
// rule: a process gets what its own schema knows. An attribute that it does not know is left out if it has its default
// value. With another value it was set on purpose and must not be ignored, so the process must be replaced.

// fit returns a configuration as the process of s gets it. unknown has the attributes that were set and that the
// process does not know, sorted. They stay in the configuration, so that the process refuses it.
func (t *target) fit(
	ctx context.Context, s *session, config json.RawMessage,
) (fitted json.RawMessage, unknown []string) {
	return description.Fit(config, s.desc.Target, func() []core.Attribute { return t.otherAttributes(ctx) })
}

// fitWorkload is fit for the configuration of an instance or a route, and the current process. A revision has the
// defaults of the version with which it was applied, which may be newer.
func (t *target) fitWorkload(config json.RawMessage) json.RawMessage {
	t.mu.Lock()
	s := t.current
	t.mu.Unlock()
	if s == nil {
		return config
	}

	fitted, _ := description.Fit(config, s.desc.Workload, func() []core.Attribute {
		versions := description.Cached(t.host.cfg.StateDir)
		if t.host.cfg.Published != nil {
			versions = append(versions, t.host.cfg.Published()...)
		}
		return description.Join(versions, t.key.kind, t.key.driver).Workload
	})
	return fitted
}

// otherAttributes returns the attributes of the versions whose defaults a configuration may have: the installed binary,
// and the processes that the target has had. A new version may have removed an attribute.
func (t *target) otherAttributes(ctx context.Context) []core.Attribute {
	t.mu.Lock()
	attributes := slices.Clone(t.attributes)
	t.mu.Unlock()
	if installed, err := t.host.describe(ctx, file{kind: t.key.kind, name: t.key.driver}); err == nil {
		attributes = append(attributes, installed.Target...)
	}
	return attributes
}

// rememberAttributes records the attributes of a process for otherAttributes. t.mu must be held.
func (t *target) rememberAttributes(s *session) {
	for _, a := range s.public.Target {
		if !slices.ContainsFunc(t.attributes, func(known core.Attribute) bool { return known.Name == a.Name }) {
			t.attributes = append(t.attributes, a)
		}
	}
}

// digestSettings returns a short digest of a configuration. It leaves out credentials, which could be guessed with it,
// and attributes with their default, which depends on the version of the driver. A value that may be either a
// credential or the name of a backend adds one byte: that tells nearly all backends apart, and confirms no guess.
func digestSettings(driver core.Driver, config json.RawMessage) string {
	values := nodesettings.OfTarget(driver.Kind, driver.Name, config)

	set := map[string][]string{}
	for _, a := range driver.Target {
		if value, has := values[a.Name]; has && !a.Sensitive && !description.HasDefault(&a, value.JSON) {
			doubtful := fmt.Sprintf("%.1x", sha256.Sum256([]byte(value.Doubtful())))
			set[a.Name] = append(value.Locations(), value.Show([]core.Driver{driver}), doubtful)
		}
	}

	text, _ := json.Marshal(set) // only texts
	return fmt.Sprintf("%.6x", sha256.Sum256(text))
}

// send configures a process. Every configuration takes this way.
func (t *target) send(ctx context.Context, s *session, config json.RawMessage) error {
	fitted, unknown := t.fit(ctx, s, config)
	t.noteSecrets(s, fitted)
	err := description.Check(s.desc.Target, fitted) // a careless driver would ignore a misspelled restriction
	if err == nil {
		err = t.scrubError(ctx, s.configure(ctx, t.request(fitted)))
		if err == nil {
			t.keepAccepted(config)
		}
	}
	t.mu.Lock()
	outdated := t.outdated
	t.mu.Unlock()
	if err == nil || len(unknown) == 0 || outdated == "" || s.digest == t.binary() {
		return err
	}
	return fmt.Errorf("the running process does not know %s, and the %s: %w",
		strings.Join(unknown, ", "), strings.TrimPrefix(outdated, "the "), err)
}

// replaceUnfit replaces a process that cannot take the desired configuration, if another binary is installed. It does
// not wait for the next check of the binary, because the target would be unhealthy until then. A pin and a
// configuration take effect together, too, and so does a new proxy. Its results are those of upgraded.
func (t *target) replaceUnfit(ctx context.Context, s *session) (*session, error) {
	config, _ := t.wanted()
	fitted, unknown := t.fit(ctx, s, config)
	fits := len(unknown) == 0 && description.Check(s.desc.Target, fitted) == nil
	needsRestart := t.hasOldOutbound(s) && s.digest == t.binary() // otherwise its upgrade brings the proxy
	if fits && !t.isPinned() && !needsRestart {
		return s, nil
	}
	return t.upgraded(ctx, s)
}
