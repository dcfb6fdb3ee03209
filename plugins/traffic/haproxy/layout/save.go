package layout

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The numbers of the state file's formats. A state in which a route has filters or a wildcard is written as
// formatFilters. Earlier versions refuse that, and so cannot write a configuration without a route's guard.
const (
	Format        = 1
	formatFilters = 2
)

// StateFile is the state file's name in the state directory.
const StateFile = "state.json"

// Load reads the state of a directory; there need not be one yet.
func Load(dir string) (State, error) {
	s := New()
	path := filepath.Join(dir, StateFile)
	if _, err := statedir.SetAsideIfDamaged(path); err != nil { // the daemon applies all routes again
		return s, err
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	if s.Format != Format && s.Format != formatFilters {
		return s, fmt.Errorf("%s has format %d; this driver knows formats up to %d", path, s.Format, formatFilters)
	}
	return s, nil
}

// Save writes the state of a directory.
func Save(dir string, s State) error {
	s.Format = Format
	for _, r := range s.Routes {
		if len(r.Spec.Needs()) > 0 {
			s.Format = formatFilters
		}
	}
	data, err := encode(s)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, StateFile), data, 0o600)
}

// encode is json.Marshal that reuses the encoded form of unchanged routes.
func encode(s State) ([]byte, error) {
	rest, err := json.Marshal(struct {
		State
		Routes *struct{} `json:",omitempty"` // hides those of State
	}{State: s})
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.Write(bytes.TrimSuffix(rest, []byte("}")))
	b.WriteString(`,"Routes":{`)
	for i, r := range s.Ordered() {
		if i > 0 {
			b.WriteByte(',')
		}
		id, err := json.Marshal(r.Spec.ID)
		if err != nil {
			return nil, err
		}
		route := r.encoded()
		if route == nil {
			return json.Marshal(s)
		}
		b.Write(id)
		b.WriteByte(':')
		b.Write(route)
	}
	b.WriteString("}}")
	return b.Bytes(), nil
}
