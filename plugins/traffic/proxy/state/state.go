// Package state stores what the proxy needs after a restart: its configuration, the latest state of each route, and the
// generations of removed routes.
package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/routing"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The numbers of the file formats. A state in which a route has filters or a wildcard is written as formatFilters.
// Earlier versions refuse that, and so cannot serve a route without its guard.
const (
	Format        = 1
	formatFilters = 2
)

// fileName is the state's file in the target's private directory.
const fileName = "state.json"

// State is everything that is stored.
type State struct {
	Format    int                   `json:"format"`
	Configure *sdk.ConfigureRequest `json:"configure,omitempty"` // the latest one, without StateDir
	routing.State
	Holds map[string]sdk.HoldLimits `json:"holds,omitempty"` // of the routes that are held
	// Foreign are the routes that another cluster has applied. Their generations cannot be compared with those of this
	// cluster.
	Foreign map[string]bool `json:"foreign,omitempty"`
}

// Configured returns the state with a new configuration. Routes of another cluster continue to serve until this cluster
// replaces or removes them.
func (s State) Configured(c *sdk.ConfigureRequest) State {
	if s.Configure != nil && s.Configure.Cluster != c.Cluster {
		s.State, s.Foreign = routing.State{Routes: s.Routes}.Clone(), make(map[string]bool)
		for id := range s.Routes {
			s.Foreign[id] = true
		}
	}
	s.Configure = c
	return s
}

// Adopted returns the state without the generation that another cluster has given a route.
func (s State) Adopted(route string) State {
	if !s.Foreign[route] {
		return s
	}
	s.State, s.Foreign = s.Clone(), maps.Clone(s.Foreign)
	r := s.Routes[route]
	r.Generation = 0
	s.Routes[route] = r
	delete(s.Foreign, route)
	return s
}

// WithHold returns the state in which a route is held with these limits; nil: not held. changed is false if that is
// already so.
func (s State) WithHold(route string, limits *sdk.HoldLimits) (next State, changed bool) {
	is, held := s.Holds[route]
	if held == (limits != nil) && (!held || is == *limits) {
		return s, false
	}
	s.Holds = maps.Clone(s.Holds)
	if limits == nil {
		delete(s.Holds, route)
		return s, true
	}
	if s.Holds == nil {
		s.Holds = map[string]sdk.HoldLimits{}
	}
	s.Holds[route] = *limits
	return s, true
}

// New returns the state of a new target.
func New() State { return State{Format: Format, State: routing.State{}.Clone()} }

// Load reads the state in dir. Without a state file it returns New. A damaged file is set aside, because the daemon
// applies all routes again. A file of another version is an error.
func Load(dir string) (State, error) {
	path := filepath.Join(dir, fileName)
	if _, err := statedir.SetAsideIfDamaged(path); err != nil {
		return State{}, err
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return New(), nil
	}
	if err != nil {
		return State{}, err
	}
	s, err := Decode(data)
	if err != nil {
		return State{}, fmt.Errorf("state file %s: %w; restore it, or remove it to begin without routes", path, err)
	}
	return s, nil
}

// MarshalJSON encodes the state in the oldest format that can hold its routes.
func (s State) MarshalJSON() ([]byte, error) {
	type plain State
	s.Format = Format
	for _, r := range s.Routes {
		if len(r.Needs()) > 0 {
			s.Format = formatFilters
		}
	}
	return json.Marshal(plain(s))
}

// Decode reads an encoded state.
func Decode(data []byte) (State, error) {
	s := New()
	s.Format = 0
	d := json.NewDecoder(bytes.NewReader(data))
	if err := d.Decode(&s); err != nil {
		return State{}, err
	}
	if s.Format != Format && s.Format != formatFilters {
		return State{}, fmt.Errorf("format %d is unknown to this version, which reads up to %d", s.Format, formatFilters)
	}
	if s.Routes == nil || s.Removed == nil {
		return State{}, errors.New("routes or removed is null")
	}
	return s, nil
}

// Save replaces the state in dir. When it returns nil the new state survives a crash of the machine; when
// it fails the old one is intact.
func Save(dir string, s State) error { return durable.WriteJSON(filepath.Join(dir, fileName), s) }
