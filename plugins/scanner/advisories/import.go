package advisories

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/anchore/grype/grype/db/data"
	"github.com/anchore/grype/grype/db/provider"
	grypedb "github.com/anchore/grype/grype/db/v6"
	v6 "github.com/anchore/grype/grype/db/v6/build"
	"github.com/anchore/grype/grype/db/v6/build/transformers"
	"github.com/anchore/grype/grype/distro"
	syftpkg "github.com/anchore/syft/syft/pkg"

	"github.com/instarhq/instar/sdk/scan"
)

// importing is a running import.
type importing struct {
	dir      string
	archive  bool // the file is an archive with several documents
	nested   bool // an archive in that archive is being read
	formats  map[string]bool
	told     scan.Advisories
	source   Source
	provider provider.State

	writer     data.Writer // writes the database; nil until the first record
	ecosystems map[string]bool
	own        map[string]bool // distributions with their own advisories, by grype's type names
	releases   map[string]*grypedb.OperatingSystem
}

func newImport(dir string) *importing {
	return &importing{
		dir:        dir,
		formats:    map[string]bool{},
		provider:   provider.State{Provider: "osv", Version: 1, Processor: "instar-scanner", Timestamp: time.Unix(0, 0)},
		ecosystems: map[string]bool{},
		own:        map[string]bool{},
		releases:   map[string]*grypedb.OperatingSystem{},
	}
}

// changed updates the time of the latest change of a record.
func (i *importing) changed(at time.Time) {
	if at.After(i.told.Built) {
		i.told.Built = at
	}
}

// unreadable counts an unreadable record. If it names no package, it may be about any.
func (i *importing) unreadable(id string, t syftpkg.Type, name string, why error) {
	const examples = 5
	i.told.Unreadable++
	if len(i.told.Examples) < examples {
		i.told.Examples = append(i.told.Examples, fmt.Sprintf("%s: %v", id, why))
	}
	if name == "" {
		i.source.Damaged++
		return
	}
	i.source.Unreadable = append(i.source.Unreadable, UnreadableRecord{ID: id, Type: string(t), Package: name})
}

// Write the database with little memory, because the daemon limits it.
const (
	cacheKiB  = 64 * 1024
	batchSize = 1000
)

func (i *importing) write(entries ...data.Entry) error {
	if i.writer == nil {
		if i.source.Database {
			return errors.New("a database of Grype is not the only file: import it separately")
		}
		w, err := v6.NewWriter(i.dir, provider.States{i.provider}, false, batchSize, v6.WithSQLiteCacheSizeKiB(cacheKiB))
		if err != nil {
			return fmt.Errorf("create the database: %w", err)
		}
		i.writer = w
	}
	for _, entry := range entries {
		if related, ok := entry.Data.(transformers.RelatedEntries); ok {
			i.cover(related)
		}
	}
	return i.writer.Write(entries...)
}

// cover records that advisories exist for an ecosystem.
func (i *importing) cover(entry transformers.RelatedEntries) {
	for _, related := range entry.Related {
		var p grypedb.AffectedPackageHandle
		switch related := related.(type) {
		case grypedb.AffectedPackageHandle:
			p = related
		case transformers.GoVulnDBAffectedPackage:
			p = related.Handle
		case grypedb.AffectedCPEHandle:
			i.source.CPEs = true
			continue
		default:
			continue
		}
		if p.OperatingSystem != nil {
			i.own[p.OperatingSystem.Name] = true
		} else if p.Package != nil {
			i.ecosystems[p.Package.Ecosystem] = true
		}
	}
}

func (i *importing) close() error {
	if i.writer != nil {
		if err := i.writer.Close(); err != nil {
			return fmt.Errorf("write the database: %w", err)
		}
		if err := i.finish(); err != nil {
			return fmt.Errorf("finish the database: %w", err)
		}
		i.source.Database = true
		i.source.Ecosystems = slices.Sorted(maps.Keys(i.ecosystems))
	}
	return i.source.write(i.dir)
}

// finish creates the indexes. For some distributions grype uses the advisories of the distribution that they derive
// from, because its published database has none of their own. If this database has their own advisories, finish
// disables that replacement.
func (i *importing) finish() error {
	db, err := grypedb.NewLowLevelDB(filepath.Join(i.dir, grypedb.VulnerabilityDBFileName), false, true, false)
	if err != nil {
		return err
	}
	raw, err := db.DB()
	if err != nil {
		return err
	}
	for name := range i.own {
		aliases := []string{name}
		for id, t := range distro.IDMapping {
			if string(t) == name {
				aliases = append(aliases, id)
			}
		}
		err = errors.Join(err,
			db.Exec("DELETE FROM operating_system_specifier_overrides WHERE alias IN ? AND replacement = 'rhel' AND "+
				"version_pattern = ''", aliases).Error)
	}
	return errors.Join(err, raw.Close())
}

// result returns what was imported, or an error if nothing was.
func (i *importing) result(file string) (scan.Advisories, error) {
	if len(i.formats) == 0 {
		if len(i.told.Examples) > 0 {
			return scan.Advisories{}, fmt.Errorf("%s has no readable advisories: %s", file, i.told.Examples[0])
		}
		return scan.Advisories{},
			fmt.Errorf("%s has no advisories in a supported format: OSV, databases and reports of Grype and Trivy, "+
				"CISA's KEV catalogue, OpenVEX, CycloneDX VEX", file)
	}
	i.told.Format = strings.Join(slices.Sorted(maps.Keys(i.formats)), "+")
	return i.told, nil
}
