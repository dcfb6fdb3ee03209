package harness

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A schedule is due at most once a minute, and a test must not wait for that. So the programs get sixty more time
// zones, one for each second of the minute, through Go's variable ZONEINFO.

// ScheduleNow sets a schedule of backups that is due at once, and then every minute.
func (c *Cluster) ScheduleNow(name string, flags ...string) {
	c.Helper()

	// If the command takes longer than that, the first backup only comes a minute later.
	due := time.Now().Add(2 * time.Second)
	zone := zoneWhoseMinuteBeginsAt(due.Second())
	c.Must(append([]string{"backup", "schedule", name, "-at", "* * * * *", "-zone", zone}, flags...)...)
}

func zoneWhoseMinuteBeginsAt(second int) string { return fmt.Sprint("Second", second) }

// provideZones writes the zones into a new folder, in the format of RFC 8536.
func provideZones(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}

	// The header of version 1 counts one type of local time, and four bytes for its name.
	header := slices.Concat([]byte("TZif"), make([]byte, 32), []byte{0, 0, 0, 1, 0, 0, 0, 4})
	for second := range 60 {
		offset := binary.BigEndian.AppendUint32(nil, uint32(60-second))
		zone := slices.Concat(header, offset, []byte("\x00\x00TST\x00"))
		if err := os.WriteFile(filepath.Join(dir, zoneWhoseMinuteBeginsAt(second)), zone, 0o644); err != nil {
			return err
		}
	}
	return os.Setenv("ZONEINFO", dir)
}
