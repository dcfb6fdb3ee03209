// Package unsaved finds what a service needs from its machine, and no backup has: in its declaration (unsaved.go), and
// behind the symbolic links in its volumes (links.go). Backups and drills both ask it.
package unsaved

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// BuiltInNetworks are the networks that every container engine has.
var BuiltInNetworks = []string{"bridge", "host", "none"}

// Kind says how a service uses what it needs.
type Kind int

// The kinds.
const (
	Other   Kind = iota // a sandbox has a replacement, or does without it
	Read                // files that it only reads
	Program             // an installed program
	Data                // files that it writes
)

// Need is one thing that a service needs.
type Need struct {
	Kind Kind
	Path string // on the machine; empty: it is no file
	Text string // as core.Unsaved.Text
}

// workload has the attributes of processes and containers that name something on their machine.
type workload struct {
	Command   []string `json:"command"`
	User      string   `json:"user"`
	Networks  []string `json:"networks"`
	NodeFiles []string `json:"node_files"`
}

// InSpec returns what a declaration needs besides a backup. config returns the content of a mount.
func InSpec(d *core.Driver, s *core.Spec, b *core.Backup, config func(core.Mount) []byte) (needs []Need) {
	for _, v := range s.Volumes {
		if v.ReadOnly && v.Source != "" {
			needs = append(needs, reads(v.Source))
		}
	}
	for _, r := range s.Routes {
		if r.TLS == nil || r.TLS.ACME != "" {
			continue
		}
		for _, file := range []string{r.TLS.Certificate, r.TLS.Key} {
			needs = append(needs, Need{Path: file, Text: fmt.Sprintf("route %s needs %s", r.Name, file)})
		}
	}

	var w workload
	_ = json.Unmarshal(s.Compute.Config, &w) // the driver refuses an invalid one
	switch {
	case d.Can(core.CapProcesses):
		needs = append(needs, ofProcess(s, &w, config)...)
	case d.Can(core.CapContainers):
		needs = append(needs, ofContainer(&w)...)
	}

	seen := map[string]bool{}
	return slices.DeleteFunc(needs, func(n Need) bool {
		isRepeated := n.Path != "" && seen[n.Path]
		seen[n.Path] = true
		return isRepeated || IsSaved(b, n.Path)
	})
}

// IsSaved reports whether a path is in a source that a backup has.
func IsSaved(b *core.Backup, file string) bool {
	return slices.ContainsFunc(b.Parts, func(p core.BackupPart) bool {
		return p.Source != "" && core.ContainsSource(p.Source, file)
	})
}

func reads(file string) Need {
	return Need{Kind: Read, Path: file, Text: "it reads " + file}
}

func ofContainer(w *workload) (needs []Need) {
	for _, entry := range w.NodeFiles {
		file, _, _ := strings.Cut(entry, ":")
		if strings.HasSuffix(entry, ":ro") || isSystem(file) || isBelow(file, "/etc") {
			needs = append(needs, reads(file))
		} else {
			needs = append(needs, Need{Kind: Data, Path: file, Text: "it may write to the node's file " + file})
		}
	}

	for _, name := range w.Networks {
		if !slices.Contains(BuiltInNetworks, name) {
			needs = append(needs, Need{Text: "it needs the engine's network " + name})
		}
	}
	return needs
}

// machinePath matches paths in the directories for data and configuration. Others may be paths of URLs.
var machinePath = regexp.MustCompile(
	`(?:^|[\s"'=:,;<>(]|://)/?(/(?:data|etc|home|media|mnt|opt|root|srv|usr/local|var)/[\pL\pN_./@+-]+)`)

// comment matches a line that most formats of configuration ignore.
var comment = regexp.MustCompile(`(?m)^\s*[#;].*`)

func ofProcess(s *core.Spec, w *workload, config func(core.Mount) []byte) []Need {
	needs := ofUser(w.User)
	commands := [][]string{w.Command}
	for _, t := range s.Tasks {
		commands = append(commands, t.Command)
	}
	for _, check := range slices.Concat(s.Health, s.Ensemble.Probes()) {
		commands = append(commands, check.Command)
	}
	for _, command := range commands {
		if len(command) > 0 {
			needs = append(needs, OfProgram(findProgram(s, command[0]))...)
		}
	}

	for _, dir := range SearchPath(s) {
		if !slices.Contains(usualPath, dir) {
			needs = append(needs, Need{Path: dir, Text: "it looks for programs in " + dir})
		}
	}

	texts := slices.Concat(commands...)
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		if name != "PATH" {
			texts = append(texts, s.Env[name])
		}
	}
	for _, m := range s.Mounts {
		if !s.NodePool { // its files name paths of the machines that it creates
			texts = append(texts, comment.ReplaceAllString(string(config(m)), ""))
		}
	}
	for _, match := range machinePath.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
		file := path.Clean(match[1])
		if !isSystem(file) && !isInSource(s, file) {
			needs = append(needs, Need{Path: file, Text: "its declaration names " + file})
		}
	}
	return needs
}

// ofUser returns the need for an account, unless every machine has that.
func ofUser(name string) []Need {
	if slices.Contains([]string{"", "0", "root", "nobody"}, name) {
		return nil
	}
	return []Need{{Text: "it needs the account " + name}}
}

// basicPrograms are those of every machine with which commands are wrapped.
var basicPrograms = []string{"sh", "bash", "dash", "env", "cat", "sleep", "tail", "tee", "test", "true", "false"}

// OfProgram returns the need for a program of the machine, unless every machine has that.
func OfProgram(file string) []Need {
	if file == "" || slices.Contains(basicPrograms, path.Base(file)) {
		return nil
	}
	return []Need{{Kind: Program, Path: file, Text: runsProgram + file}}
}

const runsProgram = "it runs the program "

// IsSystemProgram reports whether the text of a need names a program that the system's packages install.
func IsSystemProgram(text string) bool {
	file, isProgram := strings.CutPrefix(text, runsProgram)
	return isProgram && slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, path.Dir(file))
}

// findProgram returns the program of the machine that a command begins with; empty: the instance has it.
func findProgram(s *core.Spec, name string) string {
	isMounted := slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return m.Path == name })
	switch {
	case path.IsAbs(name):
		return name
	case isMounted || strings.Contains(name, "/") || name == path.Base(s.Artifact.Source):
		return ""
	}

	for _, dir := range append(SearchPath(s), "") { // the last one searches the PATH of this program
		file, err := exec.LookPath(path.Join(dir, name))
		if err == nil {
			return file
		}
	}
	if s.Artifact.Digest == "" {
		return name // another node has it
	}
	return ""
}

var usualPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// SearchPath returns the directories of the machine in the declared PATH of a process.
func SearchPath(s *core.Spec) []string {
	return slices.DeleteFunc(strings.Split(s.Env["PATH"], ":"), func(dir string) bool { return !path.IsAbs(dir) })
}

func isInSource(s *core.Spec, file string) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return isBelow(file, v.Source) })
}

// isSystem reports whether a path belongs to the distribution or to the kernel, or ends with a restart.
func isSystem(file string) bool {
	return isBelow(file, "/usr", "/bin", "/sbin", "/lib", "/lib64") && !isBelow(file, "/usr/local") || isTransient(file)
}

// isTransient reports whether a path is in a file system that has nothing to save.
func isTransient(file string) bool {
	return isBelow(file, "/dev", "/proc", "/sys", "/run", "/var/run") && !isBelow(file, "/dev/shm", "/run/media")
}

func isBelow(file string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return core.ContainsSource(dir, file) })
}
