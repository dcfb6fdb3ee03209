// Package seed makes the disk that gives a guest its environment, files, volumes and command. The disk is a NoCloud
// data source of cloud-init. A guest without cloud-init mounts it at /run/instar/seed, and runs the scripts prepare and
// run.
package seed

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/iso9660"

	"github.com/instarhq/instar/sdk"
)

var (
	//go:embed prepare.sh
	prepareScript string
	//go:embed run.sh
	runScript string
	//go:embed ports.sh
	portsScript string
)

// maxValue is Linux's limit for an argument or an environment variable.
const maxValue = 128<<10 - 1

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// Seed has the files of the disk by name. They may contain secrets.
type Seed map[string][]byte

// VolumeTag returns the name under which the guest finds volume number n.
func VolumeTag(n int) string { return "volume" + strconv.Itoa(n) }

// New returns the seed of an instance that runs spec.Command. ports has the numbers of its ports in the guest.
func New(spec sdk.InstanceSpec, ports map[string]int, userData string) (Seed, error) {
	hostname := strings.Trim(strings.NewReplacer(".", "-", "_", "-").Replace(spec.ID[max(0, len(spec.ID)-63):]), "-")
	s := Seed{
		"meta-data": fmt.Appendf(nil, "instance-id: %q\nlocal-hostname: %q\n", spec.ID, hostname),
		"run":       []byte(runScript),
		"ports":     []byte(portsScript),
	}
	return s, cmp.Or(s.addEnv(spec, ports), s.addCommand(spec, ports), s.addMounts(spec),
		s.addUserData(userData, ports, spec.ID))
}

// addEnv adds the environment in a format that both sh and systemd's EnvironmentFile read.
func (s Seed) addEnv(spec sdk.InstanceSpec, ports map[string]int) error {
	env := map[string]string{}
	for name, text := range spec.Env {
		if !variableName.MatchString(name) {
			return sdk.InvalidConfig("env."+name, "a name has only letters, digits and _, and does not begin with a digit")
		}
		value, err := sdk.ExpandSecrets(text, ports, spec.ID, spec.Secrets)
		if err := cmp.Or(err, checkValue(name+"="+value)); err != nil {
			return sdk.InvalidConfig("env."+name, "%w", err)
		}
		env[name] = value
	}
	env["INSTAR_INSTANCE"], env["INSTAR_SERVICE"], env["INSTAR_REVISION"] = spec.ID, spec.Service,
		strconv.Itoa(spec.Revision)
	for name, number := range ports {
		variable := "INSTAR_PORT_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		if !variableName.MatchString(variable) {
			return sdk.InvalidConfig("port", "%q is not a valid name of a port", name)
		}
		env[variable] = strconv.Itoa(number)
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		s["env"] = fmt.Appendf(s["env"], "%s=%s\n", name, quote(env[name]))
	}
	return nil
}

func (s Seed) addCommand(spec sdk.InstanceSpec, ports map[string]int) error {
	if len(spec.Command) == 0 {
		return nil
	}
	words := []string{"exec"}
	for n, text := range spec.Command {
		word, err := sdk.Expand(text, ports, spec.ID)
		if err := cmp.Or(err, checkValue(word)); err != nil {
			return sdk.InvalidConfig(fmt.Sprintf("command[%d]", n), "%w", err)
		}
		words = append(words, quote(word))
	}
	s["command"] = []byte(strings.Join(words, " ") + "\n")
	return nil
}

func checkValue(value string) error {
	if len(value) > maxValue || strings.ContainsRune(value, 0) {
		return errors.New("the value must be shorter than 128 KiB and have no zero byte; use a mount instead")
	}
	return nil
}

func (s Seed) addMounts(spec sdk.InstanceSpec) error {
	script := []byte(prepareScript)
	for n, v := range spec.Volumes {
		path := strings.TrimPrefix(v.Path, "/")
		if !isInside(path) {
			return sdk.InvalidConfig("volume.path", "%q is not a path below the root of the guest", v.Path)
		}
		options := "rw"
		if v.ReadOnly {
			options = "ro"
		}
		script = fmt.Appendf(script, "mount_volume %s %s %s\n", VolumeTag(n), quote("/"+path), options)
	}
	for n, m := range spec.Mounts {
		if !isInside(m.Path) {
			return sdk.InvalidConfig("mount.path", "%q is not a relative path below the root of the guest", m.Path)
		}
		name, mode := "file"+strconv.Itoa(n), uint32(0o444)
		if m.Secret {
			mode = 0o400
		}
		s[name] = m.Data
		script = fmt.Appendf(script, "install_file %s %s %o\n", name, quote("/"+m.Path), cmp.Or(m.Mode&0o777, mode))
	}
	s["prepare"] = script
	return nil
}

func isInside(path string) bool {
	return filepath.IsLocal(path) && filepath.Clean(path) != "." && !strings.ContainsRune(path, 0)
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")

// quote returns text as one word of a shell script.
func quote(text string) string { return `"` + escaper.Replace(text) + `"` }

// Write writes the disk as an ISO 9660 image. Its temporary files are in the same directory.
func (s Seed) Write(path string) (err error) {
	staging, err := os.MkdirTemp(filepath.Dir(path), "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	for name, data := range s {
		if err := os.WriteFile(filepath.Join(staging, name), data, 0o400); err != nil {
			return err
		}
	}
	disk, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.Close()) }()
	iso, err := iso9660.Create(file.New(disk, false), 0, 0, 0, staging)
	if err != nil {
		return err
	}
	return iso.Finalize(iso9660.FinalizeOptions{RockRidge: true, VolumeIdentifier: "cidata"})
}
