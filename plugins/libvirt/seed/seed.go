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

	"github.com/instarhq/instar/plugins/libvirt/rootfs"
	"github.com/instarhq/instar/sdk"
)

var (
	//go:embed prepare.sh
	prepareScript string
	//go:embed container.sh
	containerScript string
	//go:embed run.sh
	runScript string
	//go:embed ports.sh
	portsScript string
)

// maxValue is Linux's limit for an argument or an environment variable.
const maxValue = 128<<10 - 1

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// temporaryDirs are the directories in which systemd deletes old files.
var temporaryDirs = []string{"/tmp", "/var/tmp"}

// Seed has the files of the disk by name. They may contain secrets.
type Seed map[string][]byte

// VolumeTag returns the name under which the guest finds volume number n.
func VolumeTag(n int) string { return "volume" + strconv.Itoa(n) }

// New returns the seed of an instance that runs spec.Command. ports has the numbers of its ports in the guest. p is
// nil unless the disk was made from a container image.
func New(spec sdk.InstanceSpec, ports map[string]int, userData string, p *rootfs.Process) (Seed, error) {
	s := Seed{
		"meta-data": fmt.Appendf(nil, "instance-id: %q\nlocal-hostname: %q\n", spec.ID, hostnameOf(spec.ID)),
		"run":       []byte(runScript),
		"ports":     []byte(portsScript),
	}
	return s, cmp.Or(s.addEnv(spec, ports, p), s.addCommand(spec, ports, p), s.addMounts(spec, p),
		s.addUserData(userData, ports, spec.ID))
}

func hostnameOf(id string) string {
	return strings.Trim(strings.NewReplacer(".", "-", "_", "-").Replace(id[max(0, len(id)-63):]), "-")
}

// addEnv adds the environment in a format that both sh and systemd's EnvironmentFile read.
func (s Seed) addEnv(spec sdk.InstanceSpec, ports map[string]int, p *rootfs.Process) error {
	env, _ := imageEnv(p)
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

func (s Seed) addCommand(spec sdk.InstanceSpec, ports map[string]int, p *rootfs.Process) error {
	var words []string
	for n, text := range spec.Command {
		word, err := sdk.Expand(text, ports, spec.ID)
		if err := cmp.Or(err, checkValue(word)); err != nil {
			return sdk.InvalidConfig(fmt.Sprintf("command[%d]", n), "%w", err)
		}
		words = append(words, word)
	}

	switch {
	case p != nil:
		s.addProcess(p, words, hostnameOf(spec.ID))
	case len(words) > 0:
		s["command"] = []byte("exec " + quoteAll(words) + "\n")
	}
	return nil
}

func checkValue(value string) error {
	if len(value) > maxValue || strings.ContainsRune(value, 0) {
		return errors.New("the value must be shorter than 128 KiB and have no zero byte; use a mount instead")
	}
	return nil
}

func (s Seed) addMounts(spec sdk.InstanceSpec, p *rootfs.Process) error {
	script := []byte(prepareScript)
	switch {
	case p != nil:
		script = fmt.Appendf(script, "%sset_hostname %s\nrestore_run %s\n",
			containerScript, quote(hostnameOf(spec.ID)), quoteAll(becomeUser(p)))
	case len(spec.Volumes)+len(spec.Mounts) > 0:
		script = append(script, "await_tmpfiles\n"...)
	}

	hasOnlyServices := p != nil && s["command"] == nil
	for n, v := range spec.Volumes {
		path := strings.TrimPrefix(v.Path, "/")
		if !isInside(path) {
			return sdk.InvalidConfig("volume.path", "%q is not a path below the root of the guest", v.Path)
		}
		options := "rw"
		if v.ReadOnly {
			options = "ro"
		}
		script = fmt.Appendf(script, "mount_volume %s %s %s%s\n", VolumeTag(n), quote("/"+path), options, volumeOwner(p, v))

		if dir := filepath.Join("/", path); p == nil && slices.Contains(temporaryDirs, dir) {
			script = fmt.Appendf(script, "keep_old_files %s\n", dir)
		}
		if hasOnlyServices && !v.ReadOnly {
			script = fmt.Appendf(script, "create_tmpfiles %s\n", quote("/"+path))
		}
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
		if p != nil && m.Secret {
			script = fmt.Appendf(script, "chown %s /run/instar/files/%s\n", ownerOf(p), name)
		}
	}
	if s["setup"] != nil {
		script = append(script, "run_setup\n"...)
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

func quoteAll(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quote(word)
	}
	return strings.Join(quoted, " ")
}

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
