package ec2

import (
	"cmp"
	_ "embed"
	"encoding/base64"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// bootFunctions has the shell functions that the scripts of this file call.
//
//go:embed boot.sh
var bootFunctions string

const (
	firstPort   = 8000      // for ports without a number
	maxVariable = 128 << 10 // Linux does not start a program with a longer variable or argument
)

// portsOf returns the numbers of the ports. Each machine has its own address, so all instances can use the same
// numbers.
func portsOf(spec sdk.InstanceSpec) map[string]int {
	ports, next := map[string]int{}, firstPort
	for _, p := range spec.Ports {
		for ; p.Number == 0; next++ {
			if !slices.ContainsFunc(spec.Ports, func(other sdk.Port) bool { return other.Number == next }) {
				p.Number = next
			}
		}
		ports[p.Name] = p.Number
	}
	return ports
}

// quote returns a word of the shell. systemd reads the same form in an EnvironmentFile.
func quote(text string) string { return `"` + escapes.Replace(text) + `"` }

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)

// putFile returns the command that writes a file. name is a word of the shell.
func putFile(name string, mode uint32, owner string, data []byte) string {
	return fmt.Sprintf("printf %%s '%s' | put %s %o %s\n",
		base64.StdEncoding.EncodeToString(data), name, mode, quote(owner))
}

// bootScript returns the commands that mount the volumes, write environment and files, and start the command.
func bootScript(spec sdk.InstanceSpec, w *workload) (string, error) {
	var script strings.Builder
	for n, at := range slices.Sorted(maps.Keys(w.Volumes)) {
		fmt.Fprintf(&script, "volume %s %c \"$root\"%s %s\n",
			w.Volumes[at], deviceLetters[n], quote(path.Clean(at)), quote(w.User))
	}
	env, err := environment(spec)
	if err != nil {
		return "", err
	}
	script.WriteString(putFile(`"$run/env"`, 0o400, w.User, env))
	for n, m := range spec.Mounts {
		if !filepath.IsLocal(m.Path) || path.Clean(m.Path) == "." || strings.ContainsRune(m.Path, 0) {
			return "", sdk.InvalidConfig("mounts",
				"%q is not a valid path; it must be relative to the root (example: etc/shop.json)", m.Path)
		}
		name := `"$root"/` + quote(path.Clean(m.Path))
		if !m.Secret {
			script.WriteString(putFile(name, cmp.Or(m.Mode, 0o444), w.User, m.Data))
			continue
		}
		inMemory := fmt.Sprintf(`"$run/secret.%d"`, n)
		fmt.Fprintf(&script, "%splace %s %s\n", putFile(inMemory, cmp.Or(m.Mode, 0o400), w.User, m.Data), inMemory, name)
	}
	if len(w.Command) == 0 {
		return script.String(), nil
	}
	start, err := startCommand(spec, w)
	return script.String() + start, err
}

// startCommand returns the commands that start the program as a unit of systemd, which enforces limits and grace
// period.
func startCommand(spec sdk.InstanceSpec, w *workload) (string, error) {
	words := []string{quote(w.User)}
	for n, word := range w.Command {
		expanded, err := sdk.Expand(word, portsOf(spec), spec.ID)
		if err = cmp.Or(err, checkText(expanded)); err != nil {
			return "", sdk.InvalidConfig(fmt.Sprintf("command[%d]", n), "%w", err)
		}
		words = append(words, quote(expanded))
	}
	unit := bootFunctions + "trap 'INSTAR_CONSOLE_DELAY=0' TERM\necho | label start\nwatch program " +
		strings.Join(words, " ") + "\nfinish\n"
	// 0 would mean no limit
	properties := fmt.Sprintf("-p After=network-online.target -p TimeoutStopSec=%dms", max(spec.Grace.Milliseconds(), 1))
	if spec.Resources.Memory > 0 {
		properties += fmt.Sprintf(" -p MemoryMax=%d", spec.Resources.Memory)
	}
	if spec.Resources.CPU > 0 {
		properties += fmt.Sprintf(" -p CPUQuota=%d%%", (spec.Resources.CPU+9)/10)
	}
	return putFile(`"$run/unit"`, 0o400, "", []byte(unit)) + "systemd-run --quiet --unit instar " + properties +
		` -- /bin/sh "$run/unit"` + "\n", nil
}

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// environment returns the content of /run/instar/env.
func environment(spec sdk.InstanceSpec) (file []byte, _ error) {
	ports, env := portsOf(spec), map[string]string{}
	for name, text := range spec.Env {
		if !variableName.MatchString(name) {
			return nil, sdk.InvalidConfig("env."+name,
				"the name of a variable may have only letters, digits and _, and must not begin with a digit")
		}
		value, err := sdk.ExpandSecrets(text, ports, spec.ID, spec.Secrets)
		if err = cmp.Or(err, checkText(name+"="+value)); err != nil {
			return nil, sdk.InvalidConfig("env."+name, "%w", err)
		}
		env[name] = value
	}
	env["INSTAR_INSTANCE"], env["INSTAR_SERVICE"], env["INSTAR_REVISION"] = spec.ID, spec.Service,
		strconv.Itoa(spec.Revision)
	for name, number := range ports {
		env["INSTAR_PORT_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = strconv.Itoa(number)
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		file = fmt.Appendf(file, "%s=%s\n", name, quote(env[name]))
	}
	return file, nil
}

// checkText checks that Linux can pass a text to a program.
func checkText(text string) error {
	if len(text) >= maxVariable || strings.ContainsRune(text, 0) {
		return fmt.Errorf("it must be shorter than %d KiB and have no NUL byte; mount it as a file instead", maxVariable>>10)
	}
	return nil
}
