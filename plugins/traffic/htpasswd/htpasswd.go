// Package htpasswd reads the users of basic authentication for the traffic drivers.
package htpasswd

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/textfile"
)

// userLine allows the costs 4 to 14. With a higher one, each wrong password would occupy a processor for seconds.
var userLine = regexp.MustCompile(`^([^:[:cntrl:]]{1,255}):(\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53})$`)

// Read returns the hashes of a file by user.
func Read(path string) (map[string]string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(data)
}

// Parse returns the hashes of a text by user. Its errors contain nothing of the text.
func Parse(data []byte) (map[string]string, error) {
	data, err := textfile.Decode(data)
	if err != nil {
		return nil, sdk.InvalidConfig("basic_auth", "the secret is not a text in UTF-8")
	}
	users := map[string]string{}
	for i, line := range strings.Split(string(data), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		parts := userLine.FindStringSubmatch(line)
		if parts == nil {
			return nil, sdk.InvalidConfig("basic_auth",
				"line %d of the secret is not NAME:HASH with bcrypt of cost 4 to 14; make it with `htpasswd -nB NAME`", i+1)
		}
		users[parts[1]] = parts[2]
	}
	if len(users) == 0 {
		return nil, sdk.InvalidConfig("basic_auth", "the secret has no user; make one with `htpasswd -nB NAME`")
	}
	return users, nil
}

// HighestCost returns the highest cost of the hashes in a text, or 0 if it is not valid.
func HighestCost(data []byte) (highest int) {
	users, _ := Parse(data)
	for _, hash := range users {
		cost, _ := strconv.Atoi(strings.Split(hash, "$")[2])
		highest = max(highest, cost)
	}
	return highest
}

// Check returns an error if filters name a file of users that exists and is not valid. f may be nil.
func Check(f *sdk.Filters) error {
	if f == nil || f.BasicAuth == nil {
		return nil
	}
	_, err := Read(f.BasicAuth.UsersFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
