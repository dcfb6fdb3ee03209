package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var secretSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "services"}, {Name: "value"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "from", LabelNames: []string{"place"}}},
}

// secret reads a secret block into the set: the services that may use the secret, and optionally the source of its
// value.
func (e *evaluation) secret(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("secret", name)); twice {
		e.duplicate("secret", name, block.DefRange, first)
		return
	}
	f := e.read(block, secretSchema, "secret", name)
	e.places.put(block.LabelRanges[0], "secret", name, "name")
	d := core.DeclaredSecret{Name: name}
	if v, _, ok := f.value("services", cty.List(cty.String)); ok {
		for it := v.ElementIterator(); it.Next(); {
			if _, service := it.Element(); !service.IsNull() {
				d.Services = append(d.Services, service.AsString())
			}
		}
	} else if !f.given("services") {
		f.require("services", `A secret needs the services that may use it: services = ["web"].`)
	}
	d.From = e.secretValue(f)
	if block := f.one("from"); block != nil {
		if d.From != nil {
			e.addError("Two values", `A secret has either "value" or a from block.`, block.DefRange)
		}
		d.From = e.secretSource(block, name)
	}
	if d.From != nil && e.sources.repository != nil {
		e.addError("Secret value in a repository",
			fmt.Sprintf("A repository cannot set the value of a secret. Set it with `instar secret set %s`.", name),
			block.DefRange)
	}
	e.set.Secrets = append(e.set.Secrets, d)
}

// secretValue reads the attribute value. It accepts only sensitive variables, because other values would be readable in
// the file.
func (e *evaluation) secretValue(f *fields) *core.SecretSource {
	attr, ok := f.content.Attributes["value"]
	if !ok {
		return nil
	}
	v, diags := e.scope.eval(attr.Expr, nil)
	e.add(diags)
	if diags.HasErrors() || !v.IsWhollyKnown() {
		return nil
	}
	if !v.ContainsMarked() {
		e.addError("Secret in plain text",
			"Every user who can read the file can read this value. Use a variable with sensitive = true, a from "+
				"block, or `instar secret set`.",
			attr.Expr.Range())
		return nil
	}
	v, _ = v.UnmarkDeep()
	if v.IsNull() {
		return nil
	}
	v, err := toType(v, cty.String)
	if err != nil {
		// without the cause, which may contain the value
		e.addError("Wrong type of value", `"value" must be a string.`, attr.Expr.Range())
		return nil
	}
	return &core.SecretSource{Kind: core.SecretFromVariable, Value: []byte(v.AsString())}
}

// secretSources are the valid sources of a value, and whether they contain several values, in fields.
var secretSources = map[core.SecretSourceKind]bool{
	core.SecretFromFile: false, core.SecretFromAge: false, core.SecretFromSops: true, core.SecretFromVault: true,
}

// secretSource reads a from block. The client reads the value itself when it applies the set.
func (e *evaluation) secretSource(block *hcl.Block, secret string) *core.SecretSource {
	s := &core.SecretSource{Kind: core.SecretSourceKind(block.Labels[0])}
	fields, known := secretSources[s.Kind]
	if !known {
		e.addError("Unknown source", fmt.Sprintf(`The source of a secret must be "file", "age", "sops" or "vault", not %q.`,
			block.Labels[0]), block.LabelRanges[0])
		return nil
	}
	schema := &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "path", Required: true}}}
	if fields {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{
			Name: "field", Required: s.Kind == core.SecretFromVault,
		})
	}
	if s.Kind == core.SecretFromFile {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: "verbatim"})
	}
	f := e.read(block, schema, "secret", secret, "from")
	s.Path, s.Field, s.Verbatim = f.text("path", ""), f.text("field", ""), f.flag("verbatim")
	if s.Kind != core.SecretFromVault && s.Path != "" {
		s.Path = e.scope.absolute(s.Path, block.DefRange.Filename)
	}
	return s
}

// namesIn returns NAME of each reference root.NAME, sorted. The result is not nil.
func namesIn(refs []hcl.Traversal, root string) []string {
	names := []string{}
	for _, ref := range refs {
		name, ok := attributeOf(ref)
		if ok && ref.RootName() == root {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var secretMountSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "secret", Required: true}, {Name: "path", Required: true}, {Name: "mode"}},
}

// secretMount reads the attributes of a secret that is a file.
func (s *serviceDecoder) secretMount(f *fields, path string) {
	m := core.SecretMount{Path: path, Secret: s.secretName(f), Mode: f.mode()}
	s.spec.SecretMounts = append(s.spec.SecretMounts, m)
}

// secretName reads the attribute secret, which is a name or a reference.
func (s *serviceDecoder) secretName(f *fields) string {
	attr, ok := f.content.Attributes["secret"]
	if !ok {
		return ""
	}
	own := s.scope.of(attr.Expr)
	refs := slices.DeleteFunc(own.traversals(attr.Expr), own.isIterator)
	whole, diags := hcl.AbsTraversalForExpr(attr.Expr)
	if !diags.HasErrors() && own.isOneHolder(whole) {
		refs = s.scope.references(attr.Expr)
	}
	names := namesIn(refs, rootSecret)
	if len(names) != 1 || own.unreported != nil {
		return f.text("secret", "")
	}
	f.places.put(attr.Expr.Range(), below(f.path, "secret")...)
	return names[0]
}

// secretsOf returns the names of the secrets in a text with placeholders.
func secretsOf(text string) (names []string) {
	for _, name := range placeholdersOf(text) {
		if secret, ok := strings.CutPrefix(name, rootSecret+"."); ok {
			names = append(names, secret)
		}
	}
	return names
}

// placeholdersOf returns what is between ${ and } in a text, except for the escape $${.
func placeholdersOf(text string) (names []string) {
	for rest := text; ; {
		before, after, found := strings.Cut(rest, "${")
		if !found {
			return names
		}
		rest = after
		if name, _, closed := strings.Cut(after, "}"); closed && !strings.HasSuffix(before, "$") {
			names = append(names, name)
		}
	}
}

// normaliseSecrets lists the secrets that the service uses. It keeps their pinned values.
func normaliseSecrets(s *core.Spec) {
	s.SecretMounts = slices.Clone(s.SecretMounts)
	names := secretsOf(string(s.Compute.Config))
	for i := range s.SecretMounts {
		s.SecretMounts[i].Path = cleanPath(s.SecretMounts[i].Path)
		names = append(names, s.SecretMounts[i].Secret)
	}
	s.SecretMounts = sorted(s.SecretMounts, func(a, b core.SecretMount) int { return strings.Compare(a.Path, b.Path) })
	for _, value := range s.Env {
		names = append(names, secretsOf(value)...)
	}
	for i := range s.Mounts {
		names = append(names, s.Mounts[i].Secrets()...)
	}
	for _, route := range s.Routes {
		if route.Filters != nil && route.Filters.BasicAuth != nil {
			names = append(names, route.Filters.BasicAuth.Secret)
		}
	}
	slices.Sort(names)
	pinned := s.Secrets
	s.Secrets = nil
	for _, name := range slices.Compact(names) {
		pin := core.SecretPin{Name: name}
		if i := slices.IndexFunc(pinned, func(p core.SecretPin) bool { return p.Name == name }); i >= 0 {
			pin = pinned[i]
		}
		s.Secrets = append(s.Secrets, pin)
	}
}

// secrets checks the secrets of a set.
func (c *checker) secrets() {
	seen := map[string]bool{}
	for i := range c.set.Secrets {
		d := &c.set.Secrets[i]
		c.checkName("secret", d.Name, "secret", d.Name, "name")
		if seen[d.Name] {
			c.add("Declared twice", fmt.Sprintf("The set has two secrets named %q.", d.Name), "secret", d.Name)
		}
		seen[d.Name] = true
		if len(d.Value) > core.MaxSecretBytes {
			c.add("Too large", fmt.Sprintf("A secret has at most %s.", sizeText(core.MaxSecretBytes)), "secret", d.Name)
		}
		for _, service := range d.Services {
			if err := core.CheckName("service", service); err != nil {
				c.add("Invalid name", sentence(err.Error()), "secret", d.Name, "services")
			}
		}
	}
}

// secrets checks the names of the secrets that a service uses.
func (s *serviceChecker) secrets() {
	for _, p := range s.spec.Secrets {
		if err := core.CheckName("secret", p.Name); err != nil {
			s.fault("Invalid name", sentence(err.Error()))
		}
	}
	for _, m := range s.spec.SecretMounts {
		s.secretMode(m.Mode, m.Path)
	}
}

// secretMode checks the mode of a file with a secret.
func (s *serviceChecker) secretMode(mode uint32, path string) {
	if mode > 0o777 || mode != 0 && mode&0o400 == 0 {
		s.fault("Invalid mode",
			fmt.Sprintf("With the mode %04o, the instance cannot read the file. The first digit must be 4, 5, 6 or 7.", mode),
			"mount", path, "mode")
	}
}

func normalSecrets(list []core.DeclaredSecret) []core.DeclaredSecret {
	list = sorted(list, func(a, b core.DeclaredSecret) int { return strings.Compare(a.Name, b.Name) })
	for i := range list {
		list[i].Services = slices.Compact(sorted(list[i].Services, strings.Compare))
	}
	return list
}

// secrets lists the numbers of the secret values that a revision uses, not the values.
func (f *flattener) secrets(s *core.Spec) {
	for _, p := range s.Secrets {
		if p.Number != 0 {
			f.add("secret"+step(p.Name), fmt.Sprintf("value %d", p.Number))
		}
	}
}

func (f *flattener) secretMounts(s *core.Spec) {
	for _, m := range s.SecretMounts {
		text := "secret " + m.Secret
		if m.Mode != 0 {
			text += fmt.Sprintf(", mode %04o", m.Mode)
		}
		f.add("mount."+m.Path, text)
	}
}

// isOneSecret reports whether a value is the placeholder of a secret, and nothing else.
func isOneSecret(value any) bool {
	text, _ := value.(string)
	names := secretsOf(text)
	return len(names) == 1 && text == core.SecretPlaceholder(names[0])
}
