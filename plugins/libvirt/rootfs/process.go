package rootfs

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/signal"
	"github.com/moby/sys/user"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxAccounts limits how much of /etc/passwd and /etc/group is read.
const maxAccounts = 1 << 20

// Process is what the Dockerfile says about the program of an image. It is stored beside the disk.
type Process struct {
	Entrypoint []string `json:"entrypoint,omitempty"`
	Command    []string `json:"command,omitempty"`
	Env        []string `json:"env,omitempty"` // NAME=VALUE
	Dir        string   `json:"dir"`
	StopSignal int      `json:"stop_signal,omitempty"` // 0: SIGTERM

	UID    int    `json:"uid"`
	GID    int    `json:"gid"`
	Groups []int  `json:"groups,omitempty"`
	Home   string `json:"home"`

	Ports        []int    `json:"ports,omitempty"` // of TCP, sorted
	Volumes      []string `json:"volumes,omitempty"`
	HasCloudInit bool     `json:"has_cloud_init,omitempty"`
}

func (t *tree) readProcess(c *oci.ImageConfig) (*Process, error) {
	account, err := user.GetExecUser(c.User, &user.ExecUser{Home: "/"}, t.head("/etc/passwd"), t.head("/etc/group"))
	if err != nil {
		return nil, refuse("USER %.80q of the image is not in its /etc/passwd and /etc/group", c.User)
	}
	p := &Process{
		Entrypoint: c.Entrypoint, Command: c.Cmd, Env: c.Env, Dir: path.Join("/", c.WorkingDir),
		UID: account.Uid, GID: account.Gid, Groups: account.Sgids, Home: cmp.Or(account.Home, "/"),
		HasCloudInit: t.file("/usr/bin/cloud-init") != "",
	}

	// systemd is running already. The shell of a base image would end at once, and the guest with it.
	if p.startsInit() {
		p.Entrypoint, p.Command = nil, nil
	}
	if len(p.Entrypoint) == 0 && isShell(p.Command) {
		p.Command = nil
	}

	if c.StopSignal != "" && len(p.Entrypoint)+len(p.Command) > 0 {
		number, err := signal.ParseSignal(c.StopSignal)
		if err != nil {
			return nil, refuse("STOPSIGNAL %.80q of the image is not a signal", c.StopSignal)
		}
		p.StopSignal = int(number)
	}

	for exposed := range c.ExposedPorts {
		if number, err := strconv.Atoi(strings.TrimSuffix(exposed, "/tcp")); err == nil {
			p.Ports = append(p.Ports, number)
		}
	}
	for dir := range c.Volumes {
		p.Volumes = append(p.Volumes, path.Join("/", dir))
	}
	slices.Sort(p.Ports)
	slices.Sort(p.Volumes)
	return p, nil
}

// Commands returns what a guest runs before the services of its image, and what it runs beside them. Both may be empty.
// A command of the service replaces CMD.
func (p *Process) Commands(command []string) (setup, program []string) {
	// A disk that was made by instar 1.0.0 may have such an ENTRYPOINT.
	if p.startsInit() {
		p = &Process{}
	}
	if len(command) == 0 {
		command = p.Command
	}

	// An ENTRYPOINT in the shell form ignores its arguments.
	if !isInit(command) || isShellForm(p.Entrypoint) {
		return nil, slices.Concat(p.Entrypoint, command)
	}
	if len(p.Entrypoint) == 0 {
		return nil, nil
	}

	// Such an ENTRYPOINT prepares the system, and then executes its arguments. In a guest, systemd runs already, and
	// starts the services when the ENTRYPOINT has ended.
	return slices.Concat(p.Entrypoint, []string{"/bin/true"}), nil
}

func (p *Process) startsInit() bool {
	return isInit(slices.Concat(p.Entrypoint, p.Command)) || isInit(p.Entrypoint)
}

// shellPrefix matches what SHELL puts before a command in the shell form, such as /bin/bash -o pipefail -c.
var shellPrefix = regexp.MustCompile(
	`^((\S*/)?(env|busybox) )?(\S*/)?(ba|da|a|k|z)?sh( [-+]\w*[oO] \w+| [-+][-\w]+)* -[a-z]*c[a-z]*$`)

func isShellForm(command []string) bool {
	return len(command) > 0 && shellPrefix.MatchString(strings.Join(command[:len(command)-1], " "))
}

// isInit also knows the shell form of a Dockerfile: CMD /sbin/init, or CMD exec /sbin/init.
func isInit(command []string) bool {
	if isShellForm(command) {
		command = strings.Fields(strings.TrimPrefix(command[len(command)-1], "exec "))
	}
	inits := []string{"/sbin/init", "/lib/systemd/systemd", "/bin/systemd"}
	return len(command) > 0 && slices.Contains(inits, strings.TrimPrefix(command[0], "/usr"))
}

func isShell(command []string) bool {
	return len(command) == 1 && slices.Contains([]string{"sh", "bash"}, path.Base(command[0]))
}

// head returns the beginning of a file, which is empty if the image lacks it.
func (t *tree) head(name string) io.Reader {
	var text bytes.Buffer
	if file, err := os.Open(t.file(name)); err == nil {
		_, _ = text.ReadFrom(io.LimitReader(file, maxAccounts)) // a user that is not found is refused
		_ = file.Close()
	}
	return &text
}
