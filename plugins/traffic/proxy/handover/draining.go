package handover

import (
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk/wire"
)

// DrainingFile is the name of an empty file in the launch directory of a traffic driver's process. The process creates
// it when its successor serves and it still has connections. The daemon then lets the process end by itself.
const DrainingFile = "draining"

// LaunchDir returns the launch directory of this process; empty if the daemon has not launched it. It must be called
// before serve.Run, which clears the environment.
func LaunchDir() string {
	certificate := os.Getenv(wire.EnvCertificate)
	if certificate == "" {
		return ""
	}
	return filepath.Dir(certificate)
}

// MarkDraining creates DrainingFile in a launch directory, if there is one.
func MarkDraining(launchDir string) error {
	if launchDir == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(launchDir, DrainingFile), nil, 0o600)
}

// IsDraining reports whether the process of a launch directory has handed its data plane over.
func IsDraining(launchDir string) bool {
	_, err := os.Stat(filepath.Join(launchDir, DrainingFile))
	return err == nil
}
