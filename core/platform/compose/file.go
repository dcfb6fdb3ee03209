package compose

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/text/unicode/norm"

	"github.com/instarhq/instar/sdk/textfile"
)

// maxConfig is the size of the largest file that both a config and a secret can have.
const maxConfig = 512 << 10

var (
	// fileNameRE tells a file from a directory if this machine has neither.
	fileNameRE = regexp.MustCompile(`(?i)(\.(conf|cnf|cfg|ini|json5?|ya?ml|toml|xml|env|sh|sql|js|ts|py|php|rb|txt|` +
		`html|css|pem|crt|key|properties|template|log|db|sqlite3?|sock|socket|png|ico|svg|hcl|lua)|[a-z]file|` +
		`htpasswd|_socket|^/etc/(localtime|timezone|hosts|hostname|passwd|group|machine-id|os-release))$`)
	dataFileRE   = regexp.MustCompile(`(\.(db|sqlite3?|log)|acme\.json)$`)
	secretFileRE = regexp.MustCompile(`(\.(env|key)|htpasswd)$`)
)

// config is a config of the declaration.
type config struct{ name, attribute, data string }

func (c *converter) isBoundFile(m types.ServiceVolumeConfig) bool {
	mode, err := c.Disk.Mode(c.absolute(m.Source))
	switch {
	case m.Extensions["x-content"] != nil:
		return true
	case m.Extensions["x-is_directory"] == true || m.Extensions["x-isDirectory"] == true:
		return false
	case err == nil:
		return !mode.IsDir()
	}
	return fileNameRE.MatchString(m.Source) || fileNameRE.MatchString(m.Target)
}

// isInProject reports whether a bound path belongs to the project, and not to the node.
func (c *converter) isInProject(source string) bool {
	return !path.IsAbs(source) && !strings.HasPrefix(source, "~") || strings.HasPrefix(source, c.project.WorkingDir+"/")
}

// fileTexts returns the configuration files of a service, which may have the addresses of others.
func (c *converter) fileTexts(s *service) (all []string) {
	var dirs []string
	for _, m := range s.Volumes {
		if m.Type == types.VolumeTypeBind && c.isInProject(m.Source) {
			content, _ := m.Extensions["x-content"].(string)
			all, dirs = append(all, content, c.disk.readSmall(c.absolute(m.Source))), append(dirs, c.absolute(m.Source))
		}
	}
	for _, use := range s.Configs {
		config := c.project.Configs[use.Source]
		all = append(all, config.Content, c.disk.readSmall(c.absolute(config.File)))
	}
	if s.Build != nil {
		dirs = append(dirs, c.absolute(s.Build.Context))
	}
	for _, dir := range dirs {
		names, _ := c.Disk.List(dir) // it may be a file, or only on the node
		for _, name := range names {
			if settingsFileRE.MatchString(name) {
				all = append(all, c.disk.readSmall(filepath.Join(dir, name)))
			}
		}
	}
	return all
}

var settingsFileRE = regexp.MustCompile(`(conf|\.cfg|\.template|Caddyfile|(prometheus|datasources?|config)\.ya?ml)$`)

// checkFiles refuses configs and secrets that the project does not define.
func (c *converter) checkFiles(s *service) error {
	for _, use := range s.Configs {
		if c.project.Configs[use.Source].Name == "" {
			return c.positions.find(s.key("configs", use.Source)).errorf("no config named %q", use.Source)
		}
	}
	for _, use := range s.Secrets {
		if c.project.Secrets[use.Source].Name == "" {
			return c.positions.find(s.key("secrets", use.Source)).errorf("no secret named %q", use.Source)
		}
	}
	for _, use := range cmp.Or(s.Build, &types.BuildConfig{}).Secrets {
		if secret := c.project.Secrets[use.Source]; secret.File+secret.Environment == "" {
			return c.positions.find(s.key("build", "secrets")).errorf("no secret named %q has a file or an environment",
				use.Source)
		}
	}
	return nil
}

func (c *converter) writeFiles(s *service) {
	s.permissions = map[string]string{}
	var nodeFiles []string
	for _, m := range c.mounts(s) {
		if m.Type == types.VolumeTypeBind && c.isBoundFile(m) && !c.mountBound(s, m) {
			nodeFiles = append(nodeFiles, c.nodeFile(s, m))
		}
		if c.isFolderOfCommit(m) {
			c.mountFolder(s, m)
		}
		if isRootOfNode(m) {
			nodeFiles = append(nodeFiles, c.nodeFile(s, m))
		}
	}
	s.compute.set("node_files", texts(nodeFiles))
	for _, use := range s.Configs {
		f, target := c.project.Configs[use.Source], cmp.Or(use.Target, use.Source)
		isProgram := use.Mode != nil && *use.Mode&0o111 != 0
		if f.File == "" && (use.Mode != nil || use.UID+use.GID != "") { // Compose binds a file as it is
			mode := *cmp.Or(use.Mode, new(types.FileMode(0o444)))
			s.permissions[path.Join("/", target)] = fmt.Sprintf("%d:%d:%04o", idOf(use.UID), idOf(use.GID), mode&0o777)
		}
		switch {
		case f.Environment != "":
			c.mountText(s, use.Source, target, c.mark("${"+f.Environment+"?}", c.env.Resolve), isProgram)
		case f.File == "" && !bool(f.External):
			c.mountText(s, use.Source, target, f.Content, isProgram)
		case c.disk.isFile(c.absolute(f.File)):
			c.mountFile(s, c.absolute(f.File), target, isProgram)
		default:
			v := c.require(use.Source+" config", "string", "the content of the config", "example")
			c.noteBroken(key{"configs", use.Source}, "its content is not here. Set the variable %s, or use file(…)", v.name)
			c.mountConfig(s, config{use.Source, "data", v.String()}, target, isProgram)
		}
	}
	for _, use := range s.Secrets {
		f, target := c.project.Secrets[use.Source], cmp.Or(use.Target, use.Source)
		secret := Secret{Origin: cmp.Or(f.Environment, use.Source), Value: f.Content}
		switch content := c.disk.readSmall(c.absolute(f.File)); {
		case !utf8.ValidString(content): // apply reads only text
			secret.Value = content
		case content != "":
			secret.file = c.disk.relativePath(c.Out, c.absolute(f.File))
		}
		if !path.IsAbs(target) {
			target = "/run/secrets/" + target
		}
		c.mountSecret(s, secret, target)
		if c.isCommit() || c.disk.isFile(c.absolute(f.File)) {
			c.keepPermissions(s, c.absolute(f.File), target)
		}
	}
	s.compute.set("mount_permissions", object(s.permissions, quote))
}

// idOf returns the number of a user or a group; that of root if it is none.
func idOf(text string) uint64 {
	id, _ := strconv.ParseUint(text, 10, 32)
	return id
}

// keepPermissions gives a mounted file the owner and the mode that it has in the project. It reports false if those of
// this machine say nothing about the node.
func (c *converter) keepPermissions(s *service, file, target string) bool {
	if c.isCommit() {
		return c.keepStoredPermissions(s, file, target)
	}
	mode, err := c.Disk.Mode(file)
	if err != nil {
		return false
	}

	uid, gid, isKnown := c.Disk.Owner(file)
	isElsewhere := c.NodeDir != "" && c.NodeDir != c.project.WorkingDir
	if !isKnown || isElsewhere {
		c.note(s.key("volumes", target), "the owner and the mode that the file has on the node are unknown here, so all "+
			"users of the container can read it. Set mount_permissions")
		return false
	}

	s.permissions[path.Join("/", target)] = fmt.Sprintf("%d:%d:%04o", uid, gid, mode.Perm())
	return true
}

// mountBound mounts a bound file as a config or a secret, unless it must stay a file of the node.
func (c *converter) mountBound(s *service, m types.ServiceVolumeConfig) bool {
	file := c.absolute(m.Source)
	content, isInline := c.inlineContent(m.Source)
	switch {
	case isInline:
		c.mountText(s, path.Base(file), m.Target, content, strings.HasPrefix(content, "#!"))
	case !c.isInProject(m.Source) || c.disk.readSmall(file) == "" || !m.ReadOnly && dataFileRE.MatchString(file):
		return false
	default:
		c.mountFile(s, file, m.Target, false)
	}

	switch at := s.key("volumes", m.Target); {
	case !m.ReadOnly:
		c.note(at, "the container gets a read-only copy, which only an apply renews. If the program writes to the file, "+
			"use a volume or node_files")
	case !isInline && !c.isCommit():
		c.note(at, "the container gets a copy, which only an apply renews. If a program rewrites the file, apply after "+
			"that, or bind its directory")
	}
	return true
}

// inlineContent returns Coolify's content of a file, which only one of its users needs to have.
func (c *converter) inlineContent(source string) (string, bool) {
	for _, s := range c.services {
		for _, m := range s.Volumes {
			if m.Source == source && m.Extensions["x-content"] != nil {
				return fmt.Sprint(m.Extensions["x-content"]), true
			}
		}
	}
	return "", false
}

func (c *converter) nodeFile(s *service, m types.ServiceVolumeConfig) string {
	file, at, mode := c.onNode(m.Source), s.key("volumes", m.Target), ""
	if m.ReadOnly {
		mode = "ro"
	}
	c.refuseNodePath(s, m)
	switch {
	case isRootOfNode(m):
		c.allow(allowPrivileged, s.name)
		return nodePath(file, m.Target, mode)
	case path.Base(file) == "docker.sock":
		c.note(at, "this socket gives root on the node. Containers have other names and labels than under Compose, "+
			"and instar replaces those that a program changes")
	case c.isInProject(m.Source):
		c.note(at, "the node must have this file. It is no config, because it is missing, empty or large, or has data")
	}
	s.isSingle = s.isSingle || !m.ReadOnly
	if !m.ReadOnly || !slices.Contains([]string{"/etc/localtime", "/etc/timezone"}, file) { // the driver allows these
		c.allow("allowed_node_files", nodePath(file, file, mode))
	}
	return nodePath(file, path.Join("/", m.Target), mode)
}

func (c *converter) mountFile(s *service, file, target string, isProgram bool) {
	content, relative, name := c.disk.readSmall(file), c.disk.relativePath(c.Out, file), path.Base(file)
	isKept := !isProgram && c.keepPermissions(s, file, target)
	mode, err := c.Disk.Mode(file)
	isProgram = isProgram || err == nil && mode&0o111 != 0 &&
		(strings.HasPrefix(content, "#!") || !utf8.ValidString(content))
	isSecret := secretFileRE.MatchString(name) || strings.Contains(content, "PRIVATE KEY-----") ||
		c.hasPassword("", content)
	isText := utf8.ValidString(content) && norm.NFC.IsNormalString(content) && !strings.Contains(content, "\x00")
	decoded, _ := textfile.Decode([]byte(content))
	hasMark := string(decoded) != content
	if strings.HasPrefix(content, "#!") && strings.Contains(content, "\r\n") {
		c.noteHarmless(s.key("volumes", target), "the script gets the line breaks of Unix")
	}

	canBeSecret := isKept || isText && !isProgram
	if isSecret && (canBeSecret || c.isCommit()) { // a commit with a secret is refused
		c.mountSecret(s, Secret{Origin: name, file: relative}, target)
		return
	}
	if isSecret {
		c.noteBroken(s.key("volumes", target), "the file seems to have a password, and every user of the cluster can read "+
			"a config. Move the password to a secret")
	}
	f := config{name, "data", "file(" + quote(relative) + ")"}
	if !isText || hasMark {
		f = config{name, "data_base64", "filebase64(" + quote(relative) + ")"}
	}
	c.mountConfig(s, f, target, isProgram)
}

func (c *converter) mountText(s *service, name, target, text string, isProgram bool) {
	c.mountConfig(s, config{name, "data", c.expression(s, c.conceal(text, true), heredoc)}, target, isProgram)
}

func (c *converter) mountConfig(s *service, want config, target string, isProgram bool) {
	name := first(c.configs, func(f config) bool { return f.data == want.data }).name
	if name == "" {
		name = c.configNames.take(c.prefix, want.name)
		c.configs = append(c.configs, config{name, want.attribute, want.data})
	}
	b := s.block.add("mount", "config").text("config", name).text("path", path.Join("/", target)[1:])
	if isProgram {
		b.text("mode", "0555")
	}
}

func (c *converter) mountSecret(s *service, secret Secret, target string) {
	s.block.add("mount", "secret").text("secret", c.addSecret(s, secret).Name).text("path", path.Join("/", target)[1:])
}
