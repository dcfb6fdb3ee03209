package layout

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// UserFiles matches the names of all files that UserFile names.
const UserFiles = "instar-users-*.cfg"

// UserFile is the name of the part of the configuration with the users of a route. It is a file of its own, because
// everyone may read ConfigFile.
func UserFile(auth *sdk.BasicAuth) string { return userList(auth) + ".cfg" }

func userList(auth *sdk.BasicAuth) string {
	return fmt.Sprintf("instar-users-%.16x", sha256.Sum256([]byte(auth.UsersFile)))
}

// RenderUsers returns the content of UserFile for hashes of bcrypt by name.
func RenderUsers(auth *sdk.BasicAuth, hashes map[string]string) []byte {
	text := fmt.Appendf(nil, "userlist %s\n", userList(auth))
	for _, name := range slices.Sorted(maps.Keys(hashes)) {
		escaped := `\x` + strings.ReplaceAll(fmt.Sprintf("% x", name), " ", `\x`)
		text = fmt.Appendf(text, "    user %s password '%s'\n", escaped, hashes[name])
	}
	return text
}
