package seed

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/instarhq/instar/sdk"
)

// The user data only calls the scripts of the seed. It has no secrets, because cloud-init copies it to the guest's
// disk.
//
//nolint:lll // the lines are data
const (
	// prepareHook runs early, so that the services of the image find their files and volumes.
	prepareHook = `#!/bin/sh
mkdir -p /run/instar/seed
[ -e /run/instar/seed/prepare ] || mount -t iso9660 -o ro LABEL=cidata /run/instar/seed
exec sh /run/instar/seed/prepare
`
	// runHook runs after the user's packages and commands. The node enforces the grace period.
	runHook = `#!/bin/sh
if [ -d /run/systemd/system ]; then
  exec systemd-run --no-block --unit instar -p User=root -p KillMode=mixed -p TimeoutStopSec=infinity -p After=network.target sh /run/instar/seed/run
fi
setsid sh /run/instar/seed/run </dev/null >/dev/null 2>&1 &
`
)

// placeholder matches those of instar. Other text such as ${HOME} belongs to the user's scripts.
var placeholder = regexp.MustCompile(`\$?\$\{(instance\.id|port\.[\w-]+)\}`)

// addUserData adds a MIME message with the hooks and the user's own data. cloud-init runs scripts in the order of their
// file names.
func (s Seed) addUserData(text string, ports map[string]int, id string) error {
	message := []byte("Content-Type: multipart/mixed; boundary=instar\nMIME-Version: 1.0\n\n")
	add := func(kind, name, content string) {
		message = fmt.Appendf(message, "--instar\nContent-Type: text/%s; charset=utf-8\nContent-Transfer-Encoding: base64\n"+
			"Content-Disposition: attachment; filename=%s\n\n%s\n", kind, name,
			base64.StdEncoding.EncodeToString([]byte(content)))
	}
	add("cloud-boothook", "instar-prepare", prepareHook)
	text = strings.TrimLeft(strings.ReplaceAll(text, "\r\n", "\n"), "\ufeff \t\n")
	if text != "" {
		var problem error
		text = placeholder.ReplaceAllStringFunc(text, func(found string) string {
			value, err := sdk.Expand(found, ports, id)
			problem = errors.Join(problem, err)
			return value
		})
		kind, err := kindOf(text)
		if err := errors.Join(problem, err); err != nil {
			return sdk.InvalidConfig("user_data", "%w", err)
		}
		add(kind, "user-data", text)
	}
	add("x-shellscript", "zz-instar-run", runHook)
	s["user-data"] = fmt.Appendln(message, "--instar--")
	return nil
}

// kindOf returns the MIME subtype of user data. It refuses what cloud-init would ignore.
func kindOf(text string) (string, error) {
	first, _, _ := strings.Cut(text, "\n")
	first = strings.TrimSpace(first)
	switch {
	case strings.HasPrefix(first, "#!"):
		return "x-shellscript", nil
	case first == "## template: jinja":
		return "jinja2", nil
	case first == "#cloud-config":
		var modules map[string]yaml.Node
		return "cloud-config", yaml.Unmarshal([]byte(text), &modules)
	}
	return "", errors.New(`the first line must be "#cloud-config" or "## template: jinja", or begin with "#!"`)
}
