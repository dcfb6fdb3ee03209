package heartbeat

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Sender sends a heartbeat to the leader, and returns its answer.
type Sender func(ctx context.Context, leader string, beat Beat) (Answer, error)

// ClientConfig configures a Client. All fields are required.
type ClientConfig struct {
	Leader func() string // the name of the leader as far as this node knows; empty: unknown
	Beat   func() Beat   // returns the next heartbeat
	Send   Sender
	Clock  Clock
	Logger hclog.Logger
}

// Client sends the heartbeats of a node.
type Client struct {
	cfg ClientConfig

	mu     sync.Mutex
	sent   time.Time // when the newest accepted heartbeat was sent; monotonic
	leases map[string]uint64
	moved  chan struct{} // closed and replaced at every answer
}

// NewClient returns the client of a node.
func NewClient(cfg ClientConfig) *Client {
	return &Client{cfg: cfg, moved: make(chan struct{})}
}

// Run sends heartbeats until ctx ends.
func (c *Client) Run(ctx context.Context) error {
	failing := time.Time{} // since when
	for {
		began := time.Now()
		err := c.beat(ctx)
		wait := Every - Every/10 + rand.N(Every/5) - time.Since(began)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			wait = retryAfter
			if failing.IsZero() {
				failing = began
				c.cfg.Logger.Debug("the leader does not accept heartbeats", "error", err)
			}
		case !failing.IsZero():
			if out := began.Sub(failing); out > gap {
				c.cfg.Logger.Info("the leader accepts heartbeats again", "after", out.Round(time.Millisecond))
			}
			failing = time.Time{}
		}
		timer := time.NewTimer(max(wait, 0))
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-timer.C:
		}
	}
}

var errNoLeader = errors.New("no leader is known")

// beat sends one heartbeat. It gives up after sendTime, or when another node leads.
func (c *Client) beat(ctx context.Context) error {
	leader := c.cfg.Leader()
	if leader == "" {
		return errNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()
	stop := c.cancelOnNewLeader(ctx, leader, cancel)
	defer stop()
	sent := time.Now()
	beat := c.cfg.Beat()
	beat.Time = sent
	answer, err := c.cfg.Send(ctx, leader, beat)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err() // too late
	}
	if leader != beat.Node {
		c.cfg.Clock.Compare(answer.Time)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent, c.leases = sent, answer.Leases
	close(c.moved)
	c.moved = make(chan struct{})
	return nil
}

// cancelOnNewLeader calls cancel when another node leads. The returned function stops it.
func (c *Client) cancelOnNewLeader(ctx context.Context, leader string, cancel context.CancelFunc) func() {
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(leaderPoll)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ctx.Done():
				return
			case <-ticker.C:
				if now := c.cfg.Leader(); now != leader && now != "" {
					cancel()
					return
				}
			}
		}
	}()
	return func() { close(done); <-ended }
}

// Until returns until when this node may act under an epoch of a lease. A time in the past means that it must not.
// Compare the result only with time.Now, because it is on the monotonic clock. That clock may stand still while a
// machine sleeps, so the lease also ends by the wall clock.
func (c *Client) Until(lease string, epoch uint64) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if held, ok := c.leases[lease]; !ok || held != epoch {
		return time.Time{}
	}
	if time.Now().Round(0).Sub(c.sent.Round(0)) > LeaseTime {
		return time.Time{}
	}
	return c.sent.Add(LeaseTime)
}

// Acknowledged returns when the newest heartbeat that the leader accepted was sent; zero if there is none.
func (c *Client) Acknowledged() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent
}

// Answered returns a channel that is closed at the next answer.
func (c *Client) Answered() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moved
}
