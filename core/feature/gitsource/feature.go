package gitsource

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// Secrets decrypts values of secrets.
type Secrets interface {
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
}

// Config configures the feature. All fields are required.
type Config struct {
	State   *state.State
	Engine  *deploy.Engine
	Secrets Secrets
	Cluster func() string // its name, which distinguishes the results of several clusters on a forge
	Now     func() time.Time
	Logger  hclog.Logger
}

// Feature has the commands, loops and routes for sources.
type Feature struct {
	Config

	// claiming is held while the status of a source changes, so that two sources cannot claim one service.
	claiming sync.Mutex

	mu        sync.Mutex
	followers map[string]*follower // by source
}

// New returns the feature.
func New(config Config) *Feature {
	return &Feature{Config: config, followers: map[string]*follower{}}
}
