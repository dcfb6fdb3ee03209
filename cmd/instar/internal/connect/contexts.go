package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Login is a login: the address of a cluster, its CA, and the credentials of the user.
type Login struct {
	Address     string `json:"address"`
	CA          string `json:"ca,omitempty"` // PEM
	Token       string `json:"token,omitempty"`
	Certificate string `json:"certificate,omitempty"` // PEM
	Key         string `json:"key,omitempty"`         // PEM
	// SSH has the ssh destination of each node that instar cluster up has seen.
	SSH map[string]string `json:"ssh,omitempty"`
	// Voters and Others are where commands go on if Address fails; see client.Members.
	Voters []client.Voter `json:"voters,omitempty"`
	Others []string       `json:"others,omitempty"`
	// VotersOnly: Address was a voter's own. Its machine gets no credentials after it has been removed.
	VotersOnly bool `json:"voters_only,omitempty"`
}

// Trusts reports whether the login has one of these CAs, and so belongs to their cluster.
func (s *Login) Trusts(authorities []string) bool {
	return slices.ContainsFunc(authorities, func(ca string) bool { return strings.Contains(s.CA, ca) })
}

// Options returns the options of a client that uses only the address of the login.
func (s *Login) Options() client.Options {
	return client.Options{Address: s.Address, CA: s.CA, Token: s.Token, Certificate: s.Certificate, Key: s.Key}
}

// Contexts is the directory of saved logins: a file for each, which only its owner can read, and a file with the name
// of the current one.
//
//	CONFIG/instar/contexts/NAME.json
//	CONFIG/instar/context
type Contexts struct{ dir string }

// OpenContexts returns the contexts of the user. Their directory need not exist.
func OpenContexts() (Contexts, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return Contexts{}, fmt.Errorf("find the directory of contexts: %w", err)
	}
	return Contexts{filepath.Join(dir, "instar")}, nil
}

var contextName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

func (s Contexts) file(name string) (string, error) {
	if !contextName.MatchString(name) {
		return "", ui.Usage("%q is not a valid name for a context", name).
			WithHint("use letters, digits, dots, hyphens and underscores")
	}
	return filepath.Join(s.dir, "contexts", name+".json"), nil
}

// Load reads a context. It refuses a file that other users can read, because the file contains a secret.
func (s Contexts) Load(name string) (Login, error) {
	var out Login
	path, err := s.file(name)
	if err != nil {
		return out, err
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return out, ui.Usage("no context named %q", name).
			WithHint("`instar context list` shows them, `instar login ADDRESS` makes one")
	}
	if err != nil {
		return out, fmt.Errorf("context %s: %w", name, err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return out, ui.Failed("%s can be read by other accounts", path).
			WithHint("if you trust them: chmod 600 %s; otherwise revoke its token (instar token revoke NAME) and log in again",
				path)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return out, fmt.Errorf("context %s: %w", name, err)
	}
	if err := json.Unmarshal(data, &out); err != nil {
		return out, ui.Failed("%s is damaged: %v", path, err).WithHint("log in again: instar login ADDRESS -name %s", name)
	}
	return out, nil
}

// Save writes a context atomically.
func (s Contexts) Save(name string, c Login) error {
	path, err := s.file(name)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return fmt.Errorf("context %s: %w", name, err)
	}
	return replaceFile(path, append(data, '\n'))
}

// List returns the sorted names of the contexts.
func (s Contexts) List() ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "contexts"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("contexts: %w", err)
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".json"); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Current returns the name of the current context, or an empty string.
func (s Contexts) Current() (string, error) {
	data, err := os.ReadFile(filepath.Join(s.dir, "context"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("current context: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}

// Use makes a context the current one. With an empty name there is none.
func (s Contexts) Use(name string) error {
	path := filepath.Join(s.dir, "context")
	if name == "" {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("current context: %w", err)
		}
		return nil
	}
	return replaceFile(path, []byte(name+"\n"))
}

// Remove deletes a context. If it was the current one, there is none afterwards.
func (s Contexts) Remove(name string) error {
	path, err := s.file(name)
	if err != nil {
		return err
	}
	if current, err := s.Current(); err != nil {
		return err
	} else if current == name {
		if err := s.Use(""); err != nil {
			return err
		}
	}
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return ui.Usage("no context named %q", name).WithHint("`instar context list` shows them")
	} else if err != nil {
		return fmt.Errorf("context %s: %w", name, err)
	}
	return nil
}

// replaceFile writes a file that only its owner can read.
func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return durable.WriteFile(path, data, 0o600)
}
