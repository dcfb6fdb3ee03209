package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// CheckFormat writes the number of the directory's format into a new directory, and refuses a directory with another
// number. So an older version of the driver cannot damage newer data. Start with 1, and call it before you change
// anything.
func CheckFormat(dir string, number int) error {
	path := filepath.Join(dir, "format")
	want := fmt.Sprintln(number)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return durable.Explain(durable.WriteFile(path, []byte(want), 0o600), dir)
	case err != nil:
		return err
	case string(data) != want:
		return fmt.Errorf("%s has format %q, but this driver supports %d: use the driver version that wrote it, or a "+
			"newer one", path, strings.TrimSpace(string(data)), number)
	}
	return nil
}
