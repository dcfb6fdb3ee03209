package nodeconfig

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// maxFileBytes bounds one configuration file.
const maxFileBytes = 1 << 20

// Load reads a file, or all *.hcl files of a directory in the order of their names as if they were
// one. Problems of the content are an *Error.
func Load(path string) (*Config, error) {
	sources, err := readSources(path)
	if err != nil {
		return nil, err
	}
	return Parse(sources)
}

// IsAt reports whether the files at a path have the bytes from which c was parsed. It costs much less than Load.
func (c *Config) IsAt(path string) bool {
	sources, err := readSources(path)
	return err == nil && maps.EqualFunc(sources, c.sources, bytes.Equal)
}

func readSources(path string) (map[string][]byte, error) {
	names, err := filesOf(path)
	if err != nil {
		return nil, err
	}

	sources := map[string][]byte{}
	for _, name := range names {
		sources[name], err = readFile(name)
		if err != nil {
			return nil, err
		}
	}
	return sources, nil
}

// Parse is Load for the contents of files, by name.
func Parse(sources map[string][]byte) (*Config, error) {
	c := &Config{files: map[string]*hcl.File{}, sources: sources}
	var diags hcl.Diagnostics
	var files []*hcl.File
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		file, more := spec.Parse(sources[name], name)
		diags = append(diags, more...)
		c.files[name] = file
		files = append(files, file)
	}
	if !diags.HasErrors() {
		diags = append(diags, c.decode(hcl.MergeFiles(files))...)
	}
	if diags.HasErrors() {
		return nil, &Error{Diagnostics: diags, files: c.files}
	}
	return c, nil
}

// Files returns the content of the files that were read, by their names without the directory.
func (c *Config) Files() map[string][]byte {
	files := map[string][]byte{}
	for name, source := range c.sources {
		files[filepath.Base(name)] = source
	}
	return files
}

// FindDataDir returns data_dir of a configuration that may have errors elsewhere; empty: it cannot be read.
func FindDataDir(path string) string {
	names, _ := filesOf(path) // Load reports the errors
	for _, name := range names {
		src, _ := readFile(name)
		file, _ := spec.Parse(src, name) // what stands before a syntax error is kept
		var found struct {
			DataDir string   `hcl:"data_dir,optional"`
			Others  hcl.Body `hcl:",remain"`
		}
		if diags := gohcl.DecodeBody(file.Body, &hcl.EvalContext{}, &found); !diags.HasErrors() && found.DataDir != "" {
			return found.DataDir
		}
	}
	return ""
}

func filesOf(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	names, err := filepath.Glob(filepath.Join(path, "*.hcl"))
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if len(names) == 0 {
		return nil, core.Errorf(core.CodeInvalid, "configuration: %s holds no *.hcl file", path)
	}
	slices.Sort(names)
	return names, nil
}

func readFile(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if info.Size() > maxFileBytes {
		return nil, core.Errorf(core.CodeTooLarge, "configuration: %s has %d bytes, the limit is %d",
			name, info.Size(), maxFileBytes)
	}
	src, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	return src, nil
}

// The defaults of a cluster block.
const (
	defaultClusterListen = "0.0.0.0:4748"
	defaultDeadAfter     = 24 * time.Hour
	defaultNodeGrace     = 30 * time.Second
)

// letsEncrypt is the authority that issues certificates if no other one is configured.
const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

func (c *Config) decode(body hcl.Body) hcl.Diagnostics {
	var r root
	if diags := gohcl.DecodeBody(body, &hcl.EvalContext{}, &r); diags.HasErrors() {
		return diags
	}
	c.DataDir, c.PluginDirs, c.Cluster = r.DataDir, r.PluginDirs, r.Cluster
	if r.Node != nil {
		c.Node, c.Labels = r.Node.Name, r.Node.Labels
	}
	if r.API != nil {
		c.Socket, c.Listen, c.Certificate, c.Key = r.API.Socket, r.API.Listen, r.API.Certificate, r.API.Key
		c.SocketGroup, c.maxUploadBytes = r.API.SocketGroup, r.API.MaxUploadBytes
	}
	if r.Telemetry != nil {
		c.Metrics = r.Telemetry.Listen
	}
	if r.Volumes != nil {
		c.Volumes = r.Volumes.Allow
	}
	if r.Log != nil {
		c.LogLevel, c.LogJSON = r.Log.Level, r.Log.JSON
	}
	c.ACME = acmeOf(&r)
	diags := slices.Concat(c.checkPaths(body), c.checkACME(body), c.decodeSSO(r.SSO), c.decodeReserved(&r),
		c.decodeCopies(r.Volumes), c.decodeDNS(r.ACME), c.decodeOutput(r.Output), c.decodeDrills(r.Drills))
	diags = slices.Concat(diags, c.decodeMember(body, &r), c.decodeMaintenance(body, &r), c.decodeDerive(r.Derive),
		c.decodePins(r.Drivers), c.decodeOutbound(r.Outbound))
	seen := map[string]hcl.Range{}
	for _, group := range []struct {
		kind    core.DriverKind
		targets []target
	}{{core.DriverCompute, r.Compute}, {core.DriverTraffic, r.Traffic}, {core.DriverMetrics, r.Metrics}} {
		for i := range group.targets {
			diags = append(diags, c.add(group.kind, &group.targets[i], seen)...)
		}
	}
	return diags
}

// decodeMember reads the cluster block.
func (c *Config) decodeMember(body hcl.Body, r *root) (diags hcl.Diagnostics) {
	if r.Member == nil {
		return nil
	}
	m := r.Member
	if m.Name != "" {
		c.Cluster = m.Name
	}
	c.Member = &Member{
		Listen: m.Listen, Advertise: m.Advertise, Relay: m.Relay, Peers: m.Peers, JoinTokenFile: m.JoinTokenFile,
	}
	if c.Member.Listen == "" {
		c.Member.Listen = defaultClusterListen
	}
	for _, d := range []struct {
		name, text string
		standard   time.Duration
		into       *time.Duration
	}{
		{"dead_after", m.DeadAfter, defaultDeadAfter, &c.Member.DeadAfter},
		{"node_grace", m.NodeGrace, defaultNodeGrace, &c.Member.NodeGrace},
	} {
		var err error
		*d.into = d.standard
		if d.text != "" {
			*d.into, err = spec.ParseDuration(d.text)
		}
		if err != nil || *d.into < 0 {
			diags = append(diags, problem(body.MissingItemRange(), "Invalid duration",
				fmt.Sprintf("cluster: %s = %q is not a valid duration: write a number with a unit, as in 30s or 24h.",
					d.name, d.text)))
		}
	}
	return diags
}

// acmeOf returns the certificate authority of the configuration, which is Let's Encrypt if it names none.
func acmeOf(r *root) ACME {
	if r.ACME == nil {
		return ACME{Directory: letsEncrypt}
	}
	return ACME{
		Directory: cmp.Or(r.ACME.Directory, letsEncrypt), Root: r.ACME.Root, Listen: r.ACME.Listen, KeyID: r.ACME.KeyID,
		KeyFile:   r.ACME.KeyFile,
		Challenge: r.ACME.Challenge,
	}
}

// defaultMaintenance is how long the command of a maintenance block may take.
const defaultMaintenance = time.Hour

func (c *Config) decodeMaintenance(body hcl.Body, r *root) (diags hcl.Diagnostics) {
	if r.Maintenance == nil {
		return nil
	}
	m := &Maintenance{Command: r.Maintenance.Command, Timeout: defaultMaintenance, Root: r.Maintenance.Root}
	c.Maintain = m
	if len(m.Command) > 0 && !filepath.IsAbs(m.Command[0]) {
		diags = append(diags, problem(body.MissingItemRange(), "Not a command",
			fmt.Sprintf("maintenance: command = [%q, ...] does not begin with the full path of a program: "+
				"[\"/usr/local/sbin/update-machine\"].", m.Command[0])))
	}
	if m.Root != "" && !filepath.IsAbs(m.Root) {
		diags = append(diags,
			problem(body.MissingItemRange(), "Not a path", fmt.Sprintf("maintenance: root = %q is not a full path.", m.Root)))
	}
	if text := r.Maintenance.Timeout; text != "" {
		var err error
		m.Timeout, err = spec.ParseDuration(text)
		if err != nil || m.Timeout <= 0 {
			diags = append(diags, problem(body.MissingItemRange(), "Invalid duration",
				fmt.Sprintf("maintenance: timeout = %q is not a valid duration: write a number with a unit, as in 30m or 2h.",
					text)))
		}
	}
	return diags
}

// checkPaths finds paths that only a shell can read.
func (c *Config) checkPaths(body hcl.Body) hcl.Diagnostics {
	var diags hcl.Diagnostics
	check := func(name, path string) {
		if err, ok := core.AsError(CheckPath(name, path)); ok {
			at := body.MissingItemRange()
			if attributes, _ := body.JustAttributes(); attributes[name] != nil {
				at = attributes[name].Expr.Range()
			}
			diags = append(diags, problem(at, "Not a path", err.Message+": "+err.Hint+"."))
		}
	}
	check("data_dir", c.DataDir)
	check("socket", c.Socket)
	check("root", c.ACME.Root)
	check("key_file", c.ACME.KeyFile)
	for _, dir := range c.Volumes {
		check("volumes", dir)
	}
	for _, dir := range c.PluginDirs {
		check("plugin_dirs", dir)
	}
	return diags
}

// checkACME validates the acme block.
func (c *Config) checkACME(body hcl.Body) hcl.Diagnostics {
	var diags hcl.Diagnostics
	wrong := func(format string, args ...any) {
		diags = append(diags,
			problem(body.MissingItemRange(), "Invalid certificate authority", "acme: "+fmt.Sprintf(format, args...)))
	}
	if u, err := url.Parse(c.ACME.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
		wrong("directory = %q is not the https URL of an ACME directory.", c.ACME.Directory)
	}
	if _, port, err := net.SplitHostPort(c.ACME.Listen); c.ACME.Listen != "" && (err != nil || port == "") {
		wrong("listen = %q is not an address, as in \":80\".", c.ACME.Listen)
	}
	if !slices.Contains([]string{"", "http-01", "tls-alpn-01"}, c.ACME.Challenge) {
		wrong("challenge = %q is not a type of challenge that instar can answer: \"http-01\" (the default) or "+
			"\"tls-alpn-01\". For dns-01, add a dns block instead.", c.ACME.Challenge)
	}
	if (c.ACME.KeyID == "") != (c.ACME.KeyFile == "") {
		wrong("an external account needs both key_id and key_file.")
	}
	return diags
}

// add adds a target block. Its names must be valid and unique.
func (c *Config) add(kind core.DriverKind, t *target, seen map[string]hcl.Range) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for what, name := range map[string]string{"driver": t.Driver, "target": t.Name} {
		if err := core.CheckName(what, name); err != nil {
			diags = append(diags, problem(t.Range, "Invalid name", err.Error()))
		}
	}
	key := strings.Join([]string{string(kind), t.Driver, t.Name}, " ")
	if before, twice := seen[key]; twice {
		diags = append(diags, problem(t.Range, "Duplicate target",
			fmt.Sprintf("The target %s is already configured at %s:%d.", key, before.Filename, before.Start.Line)))
	}
	seen[key] = t.Range
	c.Targets = append(c.Targets, Target{
		Kind: kind, Driver: t.Driver, Name: t.Name, Range: t.Range, body: t.Body, files: c.files,
	})
	return diags
}

func problem(at hcl.Range, summary, detail string) *hcl.Diagnostic {
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: at.Ptr()}
}
