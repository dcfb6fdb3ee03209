package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/plugins/compute/process/cgroup"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/sdk"
)

// searchPath is the PATH of every instance.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

func limitsOf(spec sdk.InstanceSpec) cgroup.Limits {
	return cgroup.Limits{CPU: spec.Resources.CPU, Memory: spec.Resources.Memory}
}

// decideRecord sets the parts of the record that do not depend on the artifact, and reserves ports and a user. The
// caller must release them if the instance is not created.
func (t *target) decideRecord(spec sdk.InstanceSpec, cfg workloadConfig) (_ record, err error) {
	err = t.checkHosts(spec.Hosts)
	if err != nil {
		return record{}, err
	}
	rec := record{
		Format: recordFormat, ID: spec.ID, Cluster: spec.Cluster, Generation: spec.Generation, Service: spec.Service,
		Revision: spec.Revision, RevisionDigest: spec.RevisionDigest, Created: time.Now().UTC(),
		Address: string(t.settings().Address), Resources: spec.Resources, Grace: spec.Grace,
		StopSignal: int(cfg.StopSignal), LogBytes: cfg.LogBytes,
	}
	rec.Direct, err = directAddresses(spec.Ports)
	if err != nil {
		return record{}, err
	}
	rec.Plan.UID, rec.Plan.GID, rec.OwnUser, err = t.chooseUser(&spec, cfg.User)
	if err != nil {
		return record{}, err
	}
	if err = checkPorts(spec.Ports, rec.Plan.UID); err == nil {
		rec.Ports, err = t.ports.Take(spec.ID, spec.Ports)
	}
	if err != nil {
		t.releaseResources(rec)
		return record{}, err
	}
	return rec, nil
}

// read decodes and validates a workload configuration. command replaces the configured one unless it is empty.
func (c *workloadConfig) read(config json.RawMessage, command []string) error {
	if err := sdk.Decode(workloadSchema, config, c); err != nil {
		return err
	}
	if len(command) > 0 {
		c.Command = command
	}
	switch {
	case len(c.Command) == 0 || c.Command[0] == "":
		return sdk.InvalidConfig("command", "the command is empty: the first element must be the program")
	case c.LogBytes < minLogBytes:
		return sdk.InvalidConfig("log_max_bytes", "it must be at least %d", minLogBytes)
	case !filepath.IsLocal(c.WorkingDir):
		return sdk.InvalidConfig("working_dir",
			"%q is not a valid path: it must be relative to the instance's directory, without ..", c.WorkingDir)
	}
	return nil
}

// directAddresses returns the addresses of the direct ports. The program itself listens there.
func directAddresses(ports []sdk.Port) (map[string]string, error) {
	addresses := map[string]string{}
	for _, p := range ports {
		if p.Direct == "" {
			continue
		}
		if at, err := netip.ParseAddrPort(p.Direct); err != nil || int(at.Port()) != p.Number {
			return nil, sdk.InvalidConfig("port."+p.Name, "%q is not an IP address with the port %d", p.Direct, p.Number)
		}
		addresses[p.Name] = p.Direct
	}
	return addresses, nil
}

// checkPorts refuses privileged ports if the instance cannot listen on them.
func checkPorts(ports []sdk.Port, uid *int) error {
	user := os.Geteuid()
	if uid != nil {
		user = *uid
	}
	for _, p := range ports {
		if first := unprivilegedPort(); p.Number != 0 && p.Number < first && user != 0 {
			return sdk.InvalidConfig("port."+p.Name,
				"port %d is privileged, and instances cannot listen on it: choose one from %d on, or none; "+
					"a route can listen on %d", p.Number, first, p.Number)
		}
	}
	return nil
}

// unprivilegedPort returns the first port that any user may listen on.
func unprivilegedPort() int {
	data, err := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	if err != nil {
		return 1024
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		return 1024
	}
	return n
}

// plan completes the record with the data for the launcher. filled is the temporary path of the instance's directory.
func (t *target) plan(i *instance, filled string, spec sdk.InstanceSpec, cfg workloadConfig, tree artifact.Tree) error {
	p := &i.rec.Plan
	var err error
	for n, arg := range cfg.Command {
		arg, err = sdk.Expand(arg, i.rec.Ports, spec.ID)
		if err != nil {
			return at(fmt.Sprintf("command[%d]", n), err)
		}
		p.Args = append(p.Args, arg)
	}
	p.Env, err = t.environment(i, spec, tree)
	if err != nil {
		return err
	}
	if _, err := i.secretEnvironment(spec); err != nil {
		return err // check it before anything is started
	}
	var isOutside bool
	p.Path, isOutside, err = i.findProgram(rootIn(filled), p.Args[0], spec.Env["PATH"])
	if err != nil {
		return err
	}
	if isOutside {
		i.rec.Program = &programRecord{Path: p.Path, Sum: t.programs.sum(p.Path)}
	}
	p.Dir = filepath.Join(i.root(), cfg.WorkingDir)
	p.Terminal = spec.Terminal
	p.Stdout = logfile.PipePath(i.dir, logfile.Stdout)
	p.Stderr = logfile.PipePath(i.dir, logfile.Stderr)
	if i.group.Exists() {
		p.Group = i.group.ProcsFile()
	}
	p.Limits = i.group.LimitFiles()
	p.View, err = t.planView(p.UID, p.GID, i.root(), tree.Dir)
	if err != nil {
		return err
	}
	return showVolumes(p.View, spec.Volumes)
}

// at adds the attribute's path to an error of sdk.Expand.
func at(attribute string, err error) error {
	var typed *sdk.Error
	if errors.As(err, &typed) && typed.Attribute == "" {
		return sdk.InvalidConfig(attribute, "%s", typed.Message)
	}
	return err
}

// environment returns the complete environment of the instance. It inherits no variables of the driver.
func (t *target) environment(i *instance, spec sdk.InstanceSpec, tree artifact.Tree) ([]string, error) {
	uid := os.Geteuid()
	if i.rec.Plan.UID != nil {
		uid = *i.rec.Plan.UID
	}
	name, _ := nameOf(uid)
	env := map[string]string{
		"PATH": searchPath, "HOME": i.root(), "TMPDIR": filepath.Join(i.root(), tmpDir), "LANG": "C.UTF-8",
		"USER": name, "LOGNAME": name,
		"PYTHONUNBUFFERED": "1", // without a terminal, Python buffers its output until it has 8 KiB
	}
	for name, value := range spec.Env {
		if sdk.NamesSecret(value) {
			delete(env, name) // secretEnvironment has it
			continue
		}
		expanded, err := expandVariable(i, spec, name, value)
		if err != nil {
			return nil, err
		}
		env[name] = expanded
	}
	// Set these last, because the driver also identifies instances by them.
	env["INSTAR_INSTANCE"] = spec.ID
	env["INSTAR_CLUSTER"] = spec.Cluster
	env["INSTAR_GENERATION"] = strconv.FormatUint(spec.Generation, 10)
	env["INSTAR_SERVICE"] = spec.Service
	env["INSTAR_REVISION"] = strconv.Itoa(spec.Revision)
	env["INSTAR_REVISION_DIGEST"] = spec.RevisionDigest
	env["INSTAR_DIR"] = i.root()
	if tree.Name != "" {
		env["INSTAR_ARTIFACT"] = tree.Dir
	}
	if tree.Name != "" && !tree.Single && i.rec.Plan.UID == nil {
		env["INSTAR_ARTIFACT"] = i.root() // the driver's user could change the shared tree
	}
	for name, number := range i.rec.Ports {
		env["INSTAR_PORT_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = strconv.Itoa(number)
	}
	list := make([]string, 0, len(env))
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list, nil
}

func expandVariable(i *instance, spec sdk.InstanceSpec, name, value string) (string, error) {
	expanded, err := sdk.ExpandSecrets(value, i.rec.Ports, spec.ID, spec.Secrets)
	if err != nil {
		return "", at("env."+name, err)
	}
	if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(expanded, 0) {
		return "", sdk.InvalidConfig("env."+name, "a name must not contain =, and neither name nor value a zero byte")
	}
	return expanded, nil
}

// secretEnvironment returns the variables that contain secrets. The launcher gets them in memory, and no record has
// them.
func (i *instance) secretEnvironment(spec sdk.InstanceSpec) ([]string, error) {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(spec.Env)) {
		if !sdk.NamesSecret(spec.Env[name]) {
			continue
		}
		expanded, err := expandVariable(i, spec, name, spec.Env[name])
		if err != nil {
			return nil, err
		}
		list = append(list, name+"="+expanded)
	}
	return list, nil
}

// findProgram returns the file of a command, and whether it is outside of the artifact. root has the files of the
// instance.
func (i *instance) findProgram(root, program, search string) (file string, isOutside bool, err error) {
	if strings.ContainsRune(program, 0) {
		return "", false, sdk.InvalidConfig("command", "%q has a zero byte", program)
	}
	if filepath.IsAbs(program) {
		if _, err := os.Stat(program); errors.Is(err, os.ErrNotExist) {
			return "", false, sdk.InvalidConfig("command", "this node has no %s", program)
		}
		return program, true, nil
	}
	if !filepath.IsLocal(program) {
		return "", false, sdk.InvalidConfig("command", "%q is outside of the instance's directory", program)
	}
	if _, err := os.Stat(filepath.Join(root, program)); err == nil {
		return filepath.Join(i.root(), program), false, nil
	}
	if strings.Contains(program, "/") {
		return "", false, sdk.InvalidConfig("command", "no file %q in the instance's directory, which has: %s",
			path.Clean(program), names(root))
	}
	if search == "" {
		search = searchPath
	}
	for _, dir := range filepath.SplitList(search) {
		found := filepath.Join(dir, program)
		info, err := os.Stat(found)
		if err == nil && filepath.IsAbs(dir) && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return found, true, nil
		}
	}
	return "", false, sdk.InvalidConfig("command",
		"no file %q in the instance's directory, which has: %s; nor in PATH (%s), which is not that of your shell: "+
			"write the program's whole path, or set PATH in env", program, names(root), search)
}
