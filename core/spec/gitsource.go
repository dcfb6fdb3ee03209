package spec

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/gocty"

	"github.com/instarhq/instar/core"
)

const defaultSourceInterval = time.Minute

var gitSourceSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{
		{Name: "url", Required: true},
		{Name: "branch"},
		{Name: "path"},
		{Name: "interval"},
		{Name: "prune"},
		{Name: "services"},
		{Name: "variables"},
		{Name: "var_files"},
		{Name: "username"},
		{Name: "credentials"},
		{Name: "host_keys"},
		{Name: "ca"},
		{Name: "signed_by"},
		{Name: "webhook_secret"},
	},
	Blocks: []hcl.BlockHeaderSchema{{Type: "forge", LabelNames: []string{"kind"}}, {Type: "compose"}},
}

var composeSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "name"}, {Name: "directory"}, {Name: "files"}, {Name: "profiles"}},
}

var forgeSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "api"}, {Name: "repository"}, {Name: "token"}, {Name: "plans"}},
}

// GitSources returns the sources that the files declare, normalised, checked and sorted by name. It returns none if
// there are errors.
func (s *Sources) GitSources(opts Options) ([]core.DeclaredSource, hcl.Diagnostics) {
	e := newEvaluation(s, opts, "source")
	e.run(opts)
	if e.diags.HasErrors() {
		return nil, e.diags
	}
	return sorted(e.gitSources, func(a, b core.DeclaredSource) int { return strings.Compare(a.Name, b.Name) }), e.diags
}

// AdmitSource normalises and checks a source from the API.
func AdmitSource(d core.DeclaredSource) (core.DeclaredSource, error) {
	d.Spec = normalSource(d.Spec)
	if err := faultsError(checkSource(&d)); err != nil {
		return core.DeclaredSource{}, err
	}
	return d, nil
}

// gitSource reads a source block.
func (e *evaluation) gitSource(block *hcl.Block) {
	kind, name := block.Labels[0], block.Labels[1]
	if kind != "git" {
		e.addError("Unknown kind of source", fmt.Sprintf(`The kind of a source must be "git", not %q.`, kind),
			block.LabelRanges[0])
		return
	}
	if first, twice := e.places.exact(pathOf("source", name)); twice {
		e.duplicate("source", name, block.DefRange, first)
		return
	}
	before := len(e.diags)
	f := e.read(block, gitSourceSchema, "source", name)
	s := core.SourceSpec{
		URL: f.text("url", ""), Branch: f.text("branch", ""), Path: f.text("path", ""),
		Interval: f.duration("interval", defaultSourceInterval, false),
		Prune:    f.flag("prune"), Services: f.restriction("services"), VarFiles: f.texts("var_files"),
		Username: f.text("username", ""), Credentials: f.text("credentials", ""), HostKeys: f.texts("host_keys"),
		CA:       f.text("ca", ""),
		SignedBy: f.restriction("signed_by"), WebhookSecret: f.text("webhook_secret", ""),
	}
	if v, rng, ok := f.value("variables", cty.Map(cty.String)); ok && gocty.FromCtyValue(v, &s.Variables) != nil {
		f.addError("Wrong type of value", `"variables" cannot contain null.`, rng)
	}
	if block := f.one("forge"); block != nil {
		f := e.read(block, forgeSchema, "source", name, "forge")
		plans, _, given := f.value("plans", cty.Bool)
		s.Forge = &core.ForgeSpec{
			Kind: core.ForgeKind(block.Labels[0]), API: f.text("api", ""), Repository: f.text("repository", ""),
			Token:   f.text("token", ""),
			NoPlans: given && plans.False(),
		}
	}
	if block := f.one("compose"); block != nil {
		f := e.read(block, composeSchema, "source", name, "compose")
		s.Compose = &core.ComposeSpec{
			Name: f.text("name", ""), Directory: f.text("directory", ""), Files: f.texts("files"),
			Profiles: f.texts("profiles"),
		}
	}
	if e.diags[before:].HasErrors() {
		return
	}
	d := core.DeclaredSource{Name: name, Spec: normalSource(s)}
	for _, fault := range checkSource(&d) {
		e.diags = append(e.diags, e.places.diagnostic(fault))
	}
	if isUnencrypted(d.Spec.URL) {
		e.addWarning("No encryption",
			"With http://, others on the network can read the credentials and change the declarations. Use https://.",
			f.place("url"))
	}
	e.gitSources = append(e.gitSources, d)
}

// restriction reads a list whose absence allows everything. It rejects an empty list, which would be stored like an
// absent one.
func (f *fields) restriction(name string) []string {
	list := f.texts(name)
	if list != nil && len(list) == 0 {
		f.addError("Empty list", fmt.Sprintf("%q needs at least one entry. Leave it out to allow all.", name), f.place(name))
	}
	return list
}

// normalSource fills in the defaults, and gives paths and keys one spelling.
func normalSource(s core.SourceSpec) core.SourceSpec {
	s.URL, s.CA = strings.TrimRight(strings.TrimSpace(s.URL), "/"), normalKey(s.CA)
	s.Branch, s.Path = cmp.Or(strings.TrimPrefix(s.Branch, "refs/heads/"), "main"), repositoryPath(s.Path)
	s.Interval = cmp.Or(s.Interval, core.Duration(defaultSourceInterval))
	s.Services = slices.Compact(sorted(s.Services, strings.Compare))
	if len(s.Services) == 0 {
		s.Services = []string{"*"}
	}
	s.VarFiles, s.HostKeys, s.SignedBy = mapTexts(s.VarFiles, repositoryPath), mapTexts(s.HostKeys,
		normalKey), mapTexts(s.SignedBy, normalKey)
	if s.Forge != nil {
		s.Forge = normalForge(*s.Forge, &s)
	}
	if s.Compose != nil {
		s.Compose = normalCompose(*s.Compose)
	}
	return s
}

func normalCompose(c core.ComposeSpec) *core.ComposeSpec {
	if c.Directory != "" {
		c.Directory = path.Clean(c.Directory)
	}
	c.Files = mapTexts(c.Files, func(file string) string { return path.Clean(strings.ReplaceAll(file, `\`, "/")) })
	c.Profiles = slices.Compact(sorted(c.Profiles, strings.Compare))
	return &c
}

// normalForge derives the address of the API and the name of the repository from the source's URL.
func normalForge(f core.ForgeSpec, s *core.SourceSpec) *core.ForgeSpec {
	u, err := ParseGitURL(s.URL)
	if err != nil {
		return &f
	}
	site := "https://" + strings.TrimSuffix(u.Host, ":"+u.Port())
	if u.Scheme != "ssh" {
		site, f.Token = u.Scheme+"://"+u.Host, cmp.Or(f.Token, s.Credentials)
	}
	prefix, repository := "", strings.Trim(strings.TrimSuffix(u.Path, ".git"), "/")
	if f.Repository == "" && u.Scheme != "ssh" {
		prefix, repository = splitForgePath(f, site, repository)
	}
	api := site + prefix + forgePaths[f.Kind]
	switch host := strings.ToLower(u.Hostname()); {
	case host == "github.com", host == "ssh.github.com":
		api = "https://api.github.com"
	case strings.HasSuffix(host, ".ghe.com"): // GitHub Enterprise Cloud with data residency
		api = "https://api." + host
	}
	f.API = cmp.Or(strings.TrimRight(f.API, "/"), api)
	f.Repository = strings.Trim(cmp.Or(f.Repository, repository), "/")
	return &f
}

// splitForgePath splits the path of a URL into the path of the forge on its site, such as "/gitlab", and the name of
// the repository. Names have two parts, except on GitLab: there only a declared API tells where the name begins.
func splitForgePath(f core.ForgeSpec, site, whole string) (prefix, repository string) {
	prefix = strings.TrimSuffix(strings.TrimPrefix(strings.TrimRight(f.API, "/"), site), forgePaths[f.Kind])
	if parts := strings.Split(whole, "/"); f.Kind != core.ForgeGitLab && len(parts) > 2 {
		prefix = "/" + path.Join(parts[:len(parts)-2]...)
	}
	if repository, isBelow := strings.CutPrefix("/"+whole, prefix+"/"); isBelow {
		return prefix, repository
	}
	return "", whole
}

// forgePaths has the path of the API on a server of each kind.
var forgePaths = map[core.ForgeKind]string{
	core.ForgeGitHub: "/api/v3", core.ForgeGitLab: "/api/v4", core.ForgeGitea: "/api/v1",
}

func repositoryPath(name string) string {
	return path.Clean(strings.TrimLeft(strings.ReplaceAll(name, `\`, "/"), "/"))
}

func normalKey(text string) string { return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n")) }

func mapTexts(texts []string, change func(string) string) (out []string) {
	for _, text := range texts {
		out = append(out, change(text))
	}
	return out
}

// DiffSource lists the attributes in which two sources differ. older is nil for a new source.
func DiffSource(older, newer *core.SourceSpec) []core.Diff {
	return diffLeaves(flattenSource(older), flattenSource(newer), nil)
}

func flattenSource(s *core.SourceSpec) []leaf {
	if s == nil {
		return nil
	}
	digest := func(key string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(key))) }
	f := &flattener{}
	f.word("url", s.URL)
	f.word("branch", s.Branch)
	f.word("path", s.Path)
	f.duration("interval", s.Interval)
	f.word("prune", fmt.Sprint(s.Prune))
	f.word("services", strings.Join(s.Services, ", "))
	for _, name := range keysOf(s.Variables) {
		f.add("variables"+step(name), fmt.Sprintf("%q", s.Variables[name]))
	}
	f.word("var_files", strings.Join(mapTexts(s.VarFiles, quoted), ", "))
	f.word("username", s.Username)
	f.word("credentials", s.Credentials)
	f.word("host_keys", strings.Join(mapTexts(s.HostKeys, digest), ", "))
	if s.CA != "" {
		f.word("ca", digest(s.CA))
	}
	f.word("signed_by", strings.Join(mapTexts(s.SignedBy, digest), ", "))
	f.word("webhook_secret", s.WebhookSecret)
	if s.Forge != nil {
		f.word("forge.kind", string(s.Forge.Kind))
		f.word("forge.api", s.Forge.API)
		f.word("forge.repository", s.Forge.Repository)
		f.word("forge.token", s.Forge.Token)
		f.word("forge.plans", fmt.Sprint(!s.Forge.NoPlans))
	}
	if s.Compose != nil {
		f.word("compose", "true")
		f.word("compose.name", s.Compose.Name)
		f.word("compose.directory", s.Compose.Directory)
		f.word("compose.files", strings.Join(mapTexts(s.Compose.Files, quoted), ", "))
		f.word("compose.profiles", strings.Join(mapTexts(s.Compose.Profiles, quoted), ", "))
	}
	return f.leaves
}
