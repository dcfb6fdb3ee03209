package agent

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/platform/scrub"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// addSecrets adds the secrets of an instance to its spec, and completes its configs, which may contain them. The spec
// must have its addresses.
func (w *worker) addSecrets(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if len(revision.Spec.InstanceSecrets()) == 0 {
		return fillConfigs(spec, &revision.Spec)
	}
	values, err := w.secrets(ctx)
	switch {
	case err == nil:
	case core.Retryable(err):
		return sdk.Unavailable(0, "its secrets cannot be read: %w", err)
	default:
		return sdk.NotFound("its secrets cannot be read: %w", err)
	}

	spec.Config = withSecrets(spec.Config, values)
	if revision.Spec.GivesSecrets() {
		spec.Secrets = values
	}
	for _, m := range revision.Spec.SecretMounts {
		spec.Mounts = append(spec.Mounts, sdk.Mount{Path: m.Path, Data: values[m.Secret], Mode: m.Mode, Secret: true})
	}
	return fillConfigs(spec, &revision.Spec)
}

// withSecrets puts secrets into the sensitive attributes of a compute block. No other attribute can name one.
func withSecrets(config json.RawMessage, values map[string][]byte) json.RawMessage {
	pairs := []string{"$${", "$${"} // the escape stays
	for name, value := range values {
		quoted, _ := json.Marshal(string(value)) // cannot fail for a string
		pairs = append(pairs, core.SecretPlaceholder(name), string(quoted[1:len(quoted)-1]))
	}
	return json.RawMessage(strings.NewReplacer(pairs...).Replace(string(config)))
}

func (w *worker) secrets(ctx context.Context) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	values, err := w.agent.cfg.Secrets(ctx, w.id)
	if err == nil {
		w.pieces.Store(newPieceScrubber(values))
		w.hidden.Store(replaceSecrets(values))
	}
	return values, err
}

// hider returns what removes the instance's secrets from a text; nil if it has none. The worker keeps it, because
// voters give no values for an instance that must be destroyed.
func (w *worker) hider(ctx context.Context) (*archive.Hider, error) {
	if inst := w.instance(); w.hidden.Load() == nil && w.agent.usesSecrets(inst.Service, inst.Revision) {
		if _, err := w.secrets(ctx); err != nil {
			return nil, err
		}
	}
	return w.hidden.Load(), nil
}

func (a *Agent) usesSecrets(service string, revision int) bool {
	r, _ := state.Revisions.Get(a.view(), core.RevisionID(service, revision))
	return len(r.Spec.InstanceSecrets()) > 0
}

// withoutSecrets removes the instance's secrets from its output, because these lines are stored.
func (w *worker) withoutSecrets(ctx context.Context, lines []core.LogLine) []core.LogLine {
	if len(lines) == 0 {
		return nil
	}
	hidden, err := w.hider(ctx)
	switch {
	case err != nil:
		return []core.LogLine{
			{Stream: "stderr", Text: "(not shown, because its secrets could not be removed: " + err.Error() + ")"},
		}
	case hidden == nil:
		return lines
	}
	for i := range lines {
		lines[i].Text = withoutPieces(w.pieces.Load(), hidden.Replace(lines[i].Text))
	}
	return lines
}

// newPieceScrubber masks what a program quotes of a password, in the texts that go to the audit log. An address or a
// file also has words that messages need, so only the passwords in it count.
func newPieceScrubber(values map[string][]byte) *scrub.Scrubber {
	var secrets []scrub.Secret
	for _, value := range values {
		text := strings.TrimRight(string(value), "\r\n")
		secret := scrub.Secret{Value: text, Passwords: []string{text}}
		if scrub.IsAddress(text) || strings.Contains(text, "\n") {
			secret.Passwords = scrub.PasswordsIn(text)
		}
		secrets = append(secrets, secret)
	}
	return scrub.New(secrets)
}

// secretName matches what replaceSecrets has put in the place of a whole secret.
var secretName = regexp.MustCompile(`\(secret [^\s()]+\)`)

// withoutPieces masks the pieces of secrets in a line whose whole secrets are replaced already.
func withoutPieces(pieces *scrub.Scrubber, line string) string {
	var out strings.Builder
	end := 0
	for _, name := range secretName.FindAllStringIndex(line, -1) {
		out.WriteString(pieces.Replace(line[end:name[0]]) + line[name[0]:name[1]])
		end = name[1]
	}
	return out.String() + pieces.Replace(line[end:])
}

// minSecretLine is the minimum length of a line of a multi-line secret that is replaced by itself. A single brace is
// not a secret.
const minSecretLine = 4

// replaceSecrets replaces secrets by their names, also when they are encoded in URLs, JSON or base64.
func replaceSecrets(values map[string][]byte) *archive.Hider {
	type found struct{ text, name string }
	var list []found
	for name, value := range values {
		text := strings.TrimRight(string(value), "\r\n")
		texts := []string{text}
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			if len(line) >= minSecretLine {
				texts = append(texts, line)
			}
		}
		for _, t := range texts {
			quoted, _ := json.Marshal(t) // cannot fail for a string
			for _, written := range []string{
				t, url.QueryEscape(t), url.PathEscape(t), url.UserPassword("", t).String()[1:], string(quoted[1 : len(quoted)-1]),
				base64.StdEncoding.EncodeToString([]byte(t)), base64.RawStdEncoding.EncodeToString([]byte(t)),
				base64.RawURLEncoding.EncodeToString([]byte(t)),
			} {
				if written != "" {
					list = append(list, found{written, name})
				}
			}
		}
	}
	// The longest first, because one secret may be a part of another.
	slices.SortFunc(list, func(a, b found) int {
		return cmp.Or(cmp.Compare(len(b.text), len(a.text)), strings.Compare(a.text, b.text), strings.Compare(a.name, b.name))
	})
	var pairs []string
	for _, f := range slices.Compact(list) {
		pairs = append(pairs, f.text, "(secret "+f.name+")")
	}
	return archive.NewHider(pairs...)
}
