package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

var formatNumber = regexp.MustCompile(`^\d+\n$`)

// CheckFormat writes the number of the directory's format into a new directory, and refuses a directory with another
// number. So an older version of the driver cannot damage newer data. Start with 1, and call it before you change
// anything. A damaged file, which has no number, is written again.
func CheckFormat(dir string, number int) error {
	path := filepath.Join(dir, "format")
	want := fmt.Sprintln(number)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !formatNumber.Match(data):
		return durable.Explain(durable.WriteFile(path, []byte(want), 0o600), dir)
	case err != nil:
		return err
	case string(data) != want:
		return fmt.Errorf("%s has format %q, but this driver supports %d: use the driver version that wrote it, or a "+
			"newer one", path, strings.TrimSpace(string(data)), number)
	}
	return nil
}
