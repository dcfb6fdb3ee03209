package statedir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// SetAsideIfDamaged renames a file that is not valid JSON to PATH.damaged, and reports whether it did. Call it before
// you read a file whose loss the driver survives. A file of a newer version is valid JSON, so it stays.
func SetAsideIfDamaged(path string) (bool, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || json.Valid(data) {
		return false, err
	}
	return true, durable.Rename(path, path+".damaged")
}
