package spec

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

var (
	// scpURL matches the short form of an SSH URL: git@example.com:team/infra.git.
	scpURL        = regexp.MustCompile(`^([\w.-]+)@([\w.-]+|\[[0-9a-fA-F:]+\]):([^\s:]+)$`)
	invalidBranch = regexp.MustCompile(`[\x00-\x20\x7f~^:?*\[\\]|\.\.|@\{|//|^[/.-]|[/.]$`)
	forgeProject  = regexp.MustCompile(`^[\w.+-]+(/[\w.+-]+)+$`)
)

// ParseGitURL parses the URL of a repository. The short form of SSH gets the scheme ssh, and keeps its relative path.
// Errors do not quote the text, because it may contain a password.
func ParseGitURL(text string) (*url.URL, error) {
	if m := scpURL.FindStringSubmatch(text); m != nil {
		return &url.URL{Scheme: "ssh", User: url.User(m[1]), Host: m[2], Path: m[3]}, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" && u.Scheme != "ssh" || u.Hostname() == "" ||
		strings.ContainsAny(text, "?#") {
		return nil, errors.New("the URL must have the form https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
	}
	if _, hasPassword := u.User.Password(); hasPassword || u.User != nil && u.Scheme != "ssh" {
		return nil, errors.New("the URL cannot contain credentials, because the audit log would keep them: use the " +
			"attributes username and credentials")
	}
	return u, nil
}

// isUnencrypted reports whether requests to a URL cross a network in plain text.
func isUnencrypted(text string) bool {
	u, err := ParseGitURL(text)
	if err != nil || u.Scheme != "http" || u.Hostname() == "localhost" {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return err != nil || !address.IsLoopback()
}

// sourceChecker collects the errors of one normalised source.
type sourceChecker struct {
	checker
	name string
	spec *core.SourceSpec
}

func checkSource(d *core.DeclaredSource) []fault {
	c := &sourceChecker{name: d.Name, spec: &d.Spec}
	c.checkName("source", d.Name, "source", d.Name)
	c.checkContent()
	c.checkAccess()
	if d.Spec.Forge != nil {
		c.checkForge(d.Spec.Forge)
	}
	if d.Spec.Compose != nil {
		c.checkCompose(d.Spec.Compose)
	}
	return c.faults
}

func (c *sourceChecker) checkCompose(project *core.ComposeSpec) {
	if ext := path.Ext(c.spec.Path); ext == ".yaml" || ext == ".yml" {
		c.fault("Invalid path", "With a compose block, path is the folder of the project. Name the file in its files.",
			"path")
	}
	isBelowRoot := path.IsAbs(project.Directory) && project.Directory != "/"
	if project.Directory != "" && !isBelowRoot {
		c.fault("Invalid path", fmt.Sprintf(`directory must be an absolute path of the node (example: "/srv/shop"), not %q.`,
			project.Directory), "compose", "directory")
	}
	for _, file := range project.Files {
		if path.IsAbs(file) || !fs.ValidPath(path.Join(c.spec.Path, file)) {
			c.fault("Invalid path", fmt.Sprintf("%q is outside the repository. These paths start at the source's path.", file),
				"compose", "files")
		}
	}
}

func (c *sourceChecker) fault(summary, detail string, path ...string) {
	c.add(summary, detail, below(pathOf("source", c.name), path...)...)
}

func (c *sourceChecker) checkContent() {
	s := c.spec
	if invalidBranch.MatchString(s.Branch) {
		c.fault("Invalid branch", fmt.Sprintf("%q is not a valid name of a branch (example: main).", s.Branch), "branch")
	}
	if !fs.ValidPath(s.Path) {
		c.fault("Invalid path", fmt.Sprintf("%q is outside the repository.", s.Path), "path")
	}
	for _, file := range s.VarFiles {
		if !fs.ValidPath(file) {
			c.fault("Invalid path", fmt.Sprintf("%q is outside the repository. Paths start at its root.", file), "var_files")
		}
	}
	if d := time.Duration(s.Interval); d < time.Second || d > 24*time.Hour {
		c.fault("Out of range", "The interval must be from 1s to 24h.", "interval")
	}
	for _, pattern := range s.Services {
		name, isPrefix := strings.CutSuffix(pattern, "*")
		if isPrefix {
			name += "a"
		}
		if core.CheckName("service", name) != nil {
			c.fault("Invalid name",
				fmt.Sprintf("%q is neither the name of a service nor a prefix that ends with *.", pattern), "services")
		}
	}
}

func (c *sourceChecker) checkAccess() {
	s := c.spec
	switch u, err := ParseGitURL(s.URL); {
	case err != nil:
		c.fault("Invalid URL", sentence(err.Error()), "url")
	case u.Scheme == "ssh" && s.Credentials == "":
		c.fault("Missing credentials", `SSH needs a secret with a private key: credentials = "deploy-key".`, "credentials")
	case u.Scheme == "ssh" && len(s.HostKeys) == 0:
		c.fault("Missing host_keys",
			fmt.Sprintf("SSH needs the public keys of the server in host_keys. `ssh-keyscan %s` prints them.",
				u.Hostname()), "host_keys")
	case u.Scheme != "ssh" && len(s.HostKeys) > 0:
		c.fault("Unexpected host_keys", "Only SSH uses host keys. For a private certificate authority, use ca.", "host_keys")
	}
	c.checkSecretName(s.Credentials, "credentials")
	c.checkSecretName(s.WebhookSecret, "webhook_secret")
	c.checkPublic("host_keys", s.HostKeys...)
	c.checkPublic("signed_by", s.SignedBy...)
	c.checkPublic("ca", s.CA)
	if s.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CA)) {
		c.fault("Invalid certificate", `"ca" must contain certificates in PEM: ca = file("ca.pem").`, "ca")
	}
}

// checkSecretName does not quote an invalid name, because it may be the secret's value.
func (c *sourceChecker) checkSecretName(name string, path ...string) {
	if name != "" && core.CheckName("secret", name) != nil {
		c.fault("Not the name of a secret",
			"This must be the name of a secret. Store the value with `instar secret set NAME`.", path...)
	}
}

func (c *sourceChecker) checkPublic(attribute string, keys ...string) {
	if strings.Contains(strings.Join(keys, "\n"), "PRIVATE KEY") {
		c.fault("Private key", "This contains a private key, which the audit log would keep. Use only the public part.",
			attribute)
	}
}

func (c *sourceChecker) checkForge(f *core.ForgeSpec) {
	if _, err := ParseGitURL(c.spec.URL); err != nil {
		return // the defaults come from the URL
	}
	if forgePaths[f.Kind] == "" {
		c.fault("Unknown forge",
			fmt.Sprintf(`The forge must be "github", "gitlab" or "gitea" (also for Forgejo), not %q.`, f.Kind), "forge")
	}
	if u, err := ParseGitURL(f.API); err != nil || u.Scheme == "ssh" {
		c.fault("Invalid URL", "The API must have the form https://HOST/PATH, without credentials.", "forge", "api")
	}
	if !forgeProject.MatchString(f.Repository) {
		c.fault("Invalid repository", fmt.Sprintf(`%q is not the name of a repository (example: repository = "team/infra").`,
			f.Repository), "forge", "repository")
	}
	if f.Token == "" {
		c.fault("Missing token", `A forge needs a secret with a token for its API: token = "forge-token".`, "forge", "token")
	} else if f.Token != c.spec.Credentials {
		c.checkSecretName(f.Token, "forge", "token")
	}
}
