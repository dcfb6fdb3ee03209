package advisories

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"gorm.io/gorm"
)

// grypeDatabase imports a database of Grype unchanged.
func (i *importing) grypeDatabase(name string, r io.Reader) error {
	if i.writer != nil || i.source.Database {
		return fmt.Errorf("%s is a database and not the only file: import it separately", name)
	}
	path := filepath.Join(i.dir, grypedb.VulnerabilityDBFileName)
	if err := store(path, r); err != nil {
		return err
	}
	// The published database has no indexes. Check the format before creating them, so that a database of another format
	// is not changed.
	reader, err := grypedb.NewReader(grypedb.Config{DBDirPath: i.dir})
	if err != nil {
		return fmt.Errorf("%s is not a database of Grype's format %d, which Grype has from version 0.88 on: %w",
			name, grypedb.ModelVersion, err)
	}
	metadata, err := reader.GetDBMetadata()
	if err := errors.Join(err, reader.Close()); err != nil {
		return err
	}
	if metadata.BuildTimestamp != nil {
		i.changed(metadata.BuildTimestamp.UTC())
	}
	db, err := grypedb.NewLowLevelDB(path, false, true, false)
	if err != nil {
		return fmt.Errorf("%s is damaged: %w", name, err)
	}
	raw, err := db.DB()
	if err != nil {
		return err
	}
	i.formats["grype-db"] = true
	i.source.Database = true
	return errors.Join(i.describe(db), raw.Close())
}

func (i *importing) describe(db *gorm.DB) error {
	var records, cpes int64
	if err := db.Raw("SELECT count(*) FROM vulnerability_handles").Scan(&records).Error; err != nil {
		return err
	}
	i.told.Records += int(records)
	if err := db.Raw("SELECT count(*) FROM (SELECT 1 FROM affected_cpe_handles LIMIT 1)").Scan(&cpes).Error; err != nil {
		return err
	}
	i.source.CPEs = cpes > 0
	return db.Raw(`SELECT DISTINCT ecosystem FROM packages WHERE EXISTS (
		SELECT 1 FROM affected_package_handles a WHERE a.package_id = packages.id AND a.operating_system_id IS NULL)
		ORDER BY ecosystem`).Scan(&i.source.Ecosystems).Error
}

func store(path string, r io.Reader) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}
