package launch

import "github.com/instarhq/instar/sdk/internal/logfile"

// RotateLog empties the log of a running driver if it has more than 10 MiB, and keeps its end in PATH.1.
func RotateLog(path string) error { return logfile.Rotate(path, logfile.MaxBytes) }
