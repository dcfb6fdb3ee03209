package advisories

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/openvex/go-vex/pkg/vex"

	"github.com/instarhq/instar/sdk/scan"
)

const (
	sourceFile   = "source.json"
	sourceFormat = 1
)

// Source is the data of a folder that is not in its database.
type Source struct {
	Format int `json:"format"`
	// Database is true if the folder has a database.
	Database bool `json:"database,omitempty"`
	// Ecosystems are the package types with advisories in the database, without distributions. CPEs is true if it has
	// advisories that match by CPE.
	Ecosystems []string `json:"ecosystems,omitempty"`
	CPEs       bool     `json:"cpes,omitempty"`
	// Damaged counts unreadable records without a known package.
	Damaged    int                `json:"damaged,omitempty"`
	Unreadable []UnreadableRecord `json:"unreadable,omitempty"`
	Reports    []Report           `json:"reports,omitempty"`
	Statements []vex.VEX          `json:"statements,omitempty"`
}

// UnreadableRecord is an advisory whose versions cannot be compared.
type UnreadableRecord struct {
	ID      string `json:"id"`
	Type    string `json:"type"` // of the package
	Package string `json:"package"`
}

// Report has the findings of another scanner in an artifact.
type Report struct {
	Scanner string    `json:"scanner"`
	Digests []string  `json:"digests"` // of the artifact
	At      time.Time `json:"at,omitzero"`
	// Covers are the package types for which the scanner had advisories.
	Covers          []string             `json:"covers,omitempty"`
	Vulnerabilities []scan.Vulnerability `json:"vulnerabilities,omitempty"`
}

// Open reads the source of a folder that Read has written.
func Open(dir string) (Source, error) {
	data, err := os.ReadFile(filepath.Join(dir, sourceFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Source{}, fmt.Errorf("%s has no advisories: create the folder with `instar-scanner advisories -into`", dir)
	}
	if err != nil {
		return Source{}, err
	}
	var s Source
	if err := json.Unmarshal(data, &s); err != nil {
		return Source{}, fmt.Errorf("%s is damaged, import its advisories again: %w", filepath.Join(dir, sourceFile), err)
	}
	if s.Format != sourceFormat {
		return Source{}, fmt.Errorf("%s has format %d, but this scanner reads format %d: import its advisories again",
			dir, s.Format, sourceFormat)
	}
	return s, nil
}

func (s *Source) write(dir string) error {
	s.Format = sourceFormat
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, sourceFile), data, 0o600)
}
