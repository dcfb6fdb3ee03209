// Package lockfile stores the SHA-256 of every driver binary that a node may launch, and its origin if `instar driver
// install` has installed it:
//
//	{
//	  "format": 1,
//	  "drivers": {"instar-compute-example": "sha256:…"},
//	  "installed": {"instar-compute-example": {"path": "…", "origin": "https://…", …}}
//	}
//
// It is a JSON file in the data directory, which operators can keep under version control. Several programs change it,
// including instard. Each change locks the file's guard with flock, and replaces the whole file.
package lockfile
