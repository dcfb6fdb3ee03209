// Package build says which version of instar a program is, and which sdk belongs to it.
package build

import "runtime/debug"

const sdk = "github.com/instarhq/instar/sdk"

// `make dist` stamps these into the client. They are empty in any other build.
var (
	Releases   string // the address at which its folder is served
	ReleaseKey string // the public OpenPGP key that has signed it, in base64
)

// Version is what a release has stamped into the program, or else the version that `go install` took it from, or that
// of the checkout.
func Version(stamped string) string {
	info, ok := debug.ReadBuildInfo()
	if stamped != "dev" || !ok || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return stamped
	}
	return info.Main.Version
}

// SDK is the version of the sdk that `go install` has built the program with; empty for any other build.
func SDK() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, module := range info.Deps {
		// Only a downloaded module has a checksum. The version of any other may exist nowhere.
		if module.Path == sdk && module.Sum != "" {
			return module.Version
		}
	}
	return ""
}
