package docker

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/plugins/compute/docker/credential"
	"github.com/instarhq/instar/sdk"
)

// stalled is how long a pull may continue without a message from the engine.
const stalled = 2 * time.Minute

// pull makes the engine pull an image. name is ref, or ref with a digest.
func (t *target) pull(ctx context.Context, ref reference.Named, name string, progress func(sdk.FetchProgress)) error {
	auth, err := t.authFor(ctx, ref)
	if err != nil {
		return err
	}
	api, err := t.engine.client()
	if err != nil {
		return err
	}
	what := "pull " + name
	pulling, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(stalled, func() {
		cancel(sdk.Unavailable(retryAfter, "%s: no progress for %s: the registry %s or the engine at %s does not answer",
			what, stalled, reference.Domain(ref), t.engine.currentEndpoint().url))
	})
	defer watchdog.Stop()
	response, err := api.ImagePull(pulling, name, client.ImagePullOptions{RegistryAuth: auth})
	if err != nil {
		return t.explainRegistry(ref, t.engine.explain(pulling, what, err))
	}
	defer func() { _ = response.Close() }() // read to its end, or given up
	var layers layers
	for message, err := range response.JSONMessages(pulling) {
		watchdog.Reset(stalled)
		if err == nil && message.Error != nil {
			err = message.Error
		}
		if err != nil {
			var failure *jsonstream.Error
			if errors.As(err, &failure) {
				return t.explainRegistry(ref, sdk.Unavailable(retryAfter, "%s: %s", what, failure.Message))
			}
			return t.engine.explain(pulling, what, err)
		}
		if layers.add(message) && progress != nil {
			progress(layers.sum())
		}
	}
	return context.Cause(pulling)
}

// authFor returns the credential for an image's registry in the engine's format, or "" for anonymous access.
func (t *target) authFor(ctx context.Context, ref reference.Named) (string, error) {
	c, err := t.credentialFor(ctx, ref)
	if err != nil || c == (credential.Credential{}) {
		return "", err
	}
	return authconfig.Encode(registry.AuthConfig{
		Username: c.Username, Password: c.Password, IdentityToken: c.Token, ServerAddress: reference.Domain(ref),
	})
}

// credentialFor returns the credential for an image's registry, or the zero Credential for anonymous access.
func (t *target) credentialFor(ctx context.Context, ref reference.Named) (credential.Credential, error) {
	settings := t.settings()
	if settings.RegistryConfig == "" {
		return credential.Credential{}, nil
	}
	file := credential.File{Path: settings.RegistryConfig, Environment: settings.RegistryEnvironment}
	c, err := file.For(ctx, ref.Name())
	switch {
	case ctx.Err() != nil:
		return c, context.Cause(ctx)
	case errors.Is(err, fs.ErrNotExist):
		return c, sdk.InvalidConfig("registry_config", "%w", err)
	case err != nil:
		return c, sdk.Unavailable(retryAfter, "credentials for %s: %w", reference.Domain(ref), err)
	}
	return c, nil
}

// layers sums up the progress of a pull.
type layers struct {
	order []string
	of    map[string]sdk.FetchProgress
	most  int64 // the highest reported progress, which must not decrease
}

// add adds a message, and reports whether the progress has changed.
func (l *layers) add(m jsonstream.Message) bool {
	if m.ID == "" {
		return false
	}
	p, known := l.of[m.ID]
	if l.of == nil {
		l.of = map[string]sdk.FetchProgress{}
	}
	switch m.Status {
	case "Pulling fs layer":
	case "Downloading":
		if m.Progress == nil {
			return false
		}
		p.Done, p.Total = max(p.Done, m.Progress.Current), max(p.Total, m.Progress.Total)
	case "Verifying Checksum", "Download complete", "Extracting", "Pull complete", "Already exists":
		if p.Done == p.Total && known {
			return false
		}
		p.Done = p.Total
	default:
		return false
	}
	if !known {
		l.order = append(l.order, m.ID)
	}
	l.of[m.ID] = p
	return true
}

func (l *layers) sum() sdk.FetchProgress {
	var sum sdk.FetchProgress
	for _, id := range l.order {
		sum.Done += l.of[id].Done
		sum.Total += l.of[id].Total
	}
	l.most = max(l.most, sum.Done)
	sum.Done = l.most
	return sum
}
