package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

// Options say what a set is evaluated with.
type Options struct {
	Variables map[string]string // from the command line
	VarFiles  []string          // files of NAME = value, or JSON objects if the name ends in .json; later ones win
	Environ   []string          // "KEY=value"; only INSTAR_VAR_NAME matters
	// Schemas gives the drivers' schemas. Nil leaves the drivers' blocks unchecked and without
	// defaults: for looking at a set without a cluster, never for applying it.
	Schemas Schemas
	// Beside are types of blocks, such as "policy", that the files may also contain and that are ignored.
	Beside []string
}

// maxErrors is the number of errors after which Evaluate stops.
const maxErrors = 100

// maxBlocks bounds the services, configs and variables of a set, with all that its modules and dynamic blocks make.
const maxBlocks = 10000

var rootSchema = &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{
	{Type: "variable", LabelNames: []string{"name"}},
	{Type: "locals"},
	{Type: "config", LabelNames: []string{"name"}},
	{Type: "secret", LabelNames: []string{"name"}},
	{Type: "service", LabelNames: []string{"name"}},
	{Type: "environment", LabelNames: []string{"name"}},
	{Type: "address", LabelNames: []string{"name"}},
	{Type: "policy", LabelNames: []string{"name"}},
	{Type: "source", LabelNames: []string{"kind", "name"}},
	{Type: "module", LabelNames: []string{"name"}},
	{Type: "dynamic", LabelNames: []string{"type"}},
	{Type: "test", LabelNames: []string{"name"}},
}}

// elsewhere says how to use blocks that are not allowed in the current command.
var elsewhere = map[string]string{
	"service":     "Put services and configs in separate files, and apply them with `instar apply`.",
	"config":      "Put services and configs in separate files, and apply them with `instar apply`.",
	"secret":      "Put secrets in separate files, and apply them with `instar apply`.",
	"environment": "Put environments in separate files, and apply them with `instar apply`.",
	"address":     "Put addresses in separate files, and apply them with `instar apply`.",
	"policy":      "Put policies in separate files, and apply them with `instar policy apply`.",
	"source":      "Put sources in separate files, and apply them with `instar source apply`.",
	"test":        "Put tests of policies next to the policies, and run them with `instar policy test`.",
}

// evaluation is the state of one Evaluate.
type evaluation struct {
	namespace
	sources    *Sources
	schemas    Schemas
	diags      hcl.Diagnostics
	blocks     int                    // how many there are so far
	modules    map[string][]source    // by folder
	digests    map[string]core.Digest // of the configs, by name
	calls      map[string][]string    // services whose address a config uses, by the config's name
	values     map[string][]string    // the other placeholders of a config, by its name
	places     places
	set        core.Set
	policies   []core.DeclaredPolicy
	gitSources []core.DeclaredSource
	cases      []policy.Case
	kinds      []string // of the blocks to read
	others     []string // of the blocks to ignore
}

// namespace has the variables and local values of the user's files, or of one call of a module.
type namespace struct {
	scope     *scope
	variables map[string]*variable
	locals    map[string]*hcl.Attribute
}

func newNamespace(s *scope) namespace {
	return namespace{scope: s, variables: map[string]*variable{}, locals: map[string]*hcl.Attribute{}}
}

func newEvaluation(s *Sources, opts Options, kinds ...string) *evaluation {
	return &evaluation{
		sources: s, schemas: opts.Schemas, namespace: newNamespace(newScope(s)), kinds: kinds, others: opts.Beside,
		modules: map[string][]source{}, digests: map[string]core.Digest{},
		calls: map[string][]string{}, values: map[string][]string{}, places: places{},
	}
}

// Evaluate returns the set that the files declare with these variables, normalised, checked and sorted by name. The Set
// is empty if there are errors. It reads the folders of modules, and adds their files to Files.
func (s *Sources) Evaluate(opts Options) (core.Set, hcl.Diagnostics) {
	e := newEvaluation(s, opts, "config", "secret", "service", "environment", "address")
	e.run(opts)
	if e.diags.HasErrors() {
		return core.Set{}, e.diags
	}
	return e.set, e.diags
}

func (e *evaluation) run(opts Options) {
	blocks := e.collect()
	if !e.diags.HasErrors() {
		e.evaluate(opts, blocks)
		explainOrigins(e.diags)
		e.sortDiagnostics()
	}
}

func (e *evaluation) evaluate(opts Options, blocks hclsyntax.Blocks) {
	e.setVariables(opts)
	e.resolveLocals()
	for _, block := range e.writeOut(blocks) {
		if e.tooManyErrors() {
			break
		}
		switch block.Type {
		case "config":
			e.config(block)
		case "secret":
			e.secret(block)
		case "service":
			e.service(block)
		case "environment":
			e.environment(block)
		case "address":
			e.address(block)
		case "policy":
			e.policy(block)
		case "source":
			e.gitSource(block)
		case "test":
			e.policyCase(block)
		}
	}
	if e.scope.meter.exhausted() && !e.diags.HasErrors() { // for example, in the unused result of a condition
		e.add(problem("Too much to evaluate", sentence(errWork.Error())))
	}
	if !e.diags.HasErrors() {
		e.finish()
	}
}

// sortDiagnostics sorts diagnostics by file and position.
func (e *evaluation) sortDiagnostics() {
	order := map[string]int{}
	for i, src := range e.sources.order {
		order[src.name] = i + 1
	}
	slices.SortStableFunc(e.diags, func(a, b *hcl.Diagnostic) int {
		if a.Subject == nil || b.Subject == nil {
			return cmp.Compare(placed(a), placed(b))
		}
		return cmp.Or(
			cmp.Compare(order[a.Subject.Filename], order[b.Subject.Filename]),
			cmp.Compare(a.Subject.Start.Byte, b.Subject.Start.Byte),
		)
	})
}

func placed(d *hcl.Diagnostic) int {
	if d.Subject == nil {
		return 0
	}
	return 1
}

// collect returns the blocks to evaluate. It parses the files again, because evaluation changes the syntax trees.
func (e *evaluation) collect() (blocks hclsyntax.Blocks) {
	for _, src := range e.sources.order {
		if src.overlay != nil || e.blocks > maxBlocks {
			continue
		}
		file, diags := Parse(src.data, src.name)
		e.add(diags)
		if diags.HasErrors() {
			continue // after a syntax error the rest of the file is unreliable
		}
		e.applyOverlays(file)
		blocks = append(blocks, e.collectFile(file)...)
	}
	return blocks
}

// collectFile declares the variables and local values of a file, and returns its other blocks.
func (e *evaluation) collectFile(file *hcl.File) (blocks hclsyntax.Blocks) {
	content, diags := file.Body.Content(rootSchema)
	e.add(diags)

	native := map[hcl.Body]*hclsyntax.Block{}
	if body, ok := file.Body.(*hclsyntax.Body); ok {
		for _, block := range body.Blocks {
			native[block.Body] = block
		}
	}

	for _, block := range content.Blocks {
		if !e.countBlocks(1, block.DefRange) {
			return nil
		}
		switch kind := kindOfBlock(block); {
		case block.Type == "variable":
			e.declare(block)
		case block.Type == "locals":
			e.collectLocals(block)
		case slices.Contains(e.kinds, kind) || elsewhere[kind] == "": // writeOut reports an unknown kind
			blocks = append(blocks, native[block.Body])
		case !slices.Contains(e.others, kind):
			e.addError("Not for this command", elsewhere[kind], block.DefRange)
		}
	}
	return blocks
}

// kindOfBlock returns the type of the blocks that a top-level block makes. A module belongs where services do.
func kindOfBlock(block *hcl.Block) string {
	kind := block.Type
	if kind == "dynamic" {
		kind = block.Labels[0]
	}
	if kind == "module" {
		return "service"
	}
	return kind
}

// writeOut returns the blocks as if their modules and dynamic blocks were written out. Configs come first, because
// services refer to them.
func (e *evaluation) writeOut(blocks hclsyntax.Blocks) hcl.Blocks {
	before := len(e.diags)
	whole := &hclsyntax.Body{Blocks: e.callModules(e.expand(blocks))}
	content, diags := whole.Content(rootSchema)
	e.add(diags)
	if e.diags[before:].HasErrors() {
		return nil // blocks are missing, so further errors would mislead
	}

	configs := content.Blocks.OfType("config")
	return append(configs, slices.DeleteFunc(content.Blocks, func(b *hcl.Block) bool { return b.Type == "config" })...)
}

func (e *evaluation) declare(block *hcl.Block) {
	v, diags := declareVariable(block, e.scope.meter)
	e.add(diags)
	if first, twice := e.variables[v.name]; twice {
		e.duplicate("variable", v.name, block.DefRange, first.rng)
		return
	}
	e.variables[v.name] = v
}

func (e *evaluation) collectLocals(block *hcl.Block) {
	attributes, diags := block.Body.JustAttributes()
	e.add(diags)
	for _, name := range keysOf(attributes) {
		if first, twice := e.locals[name]; twice {
			e.duplicate("local value", name, attributes[name].NameRange, first.NameRange)
			continue
		}
		e.locals[name] = attributes[name]
	}
}

// finish normalises the set and checks it as a server will.
func (e *evaluation) finish() {
	for i := range e.set.Services {
		Normalise(&e.set.Services[i])
	}
	e.set.Secrets = normalSecrets(e.set.Secrets)
	e.set.Addresses = normalAddresses(e.set.Addresses)
	e.set.Environments = normalEnvironments(e.set.Environments)
	slices.SortFunc(e.set.Services, func(a, b core.Declared) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(e.set.Configs, func(a, b core.Config) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range checkSet(e.set, e.schemas) {
		e.diags = append(e.diags, e.places.diagnostic(f))
	}
	e.warn()
	if !e.diags.HasErrors() {
		e.expandEnsembles()
	}
}

func (e *evaluation) add(diags hcl.Diagnostics) { e.diags = append(e.diags, diags...) }

func (e *evaluation) addError(summary, detail string, rng hcl.Range) {
	e.diags = append(e.diags, &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: rng.Ptr(),
	})
}

func (e *evaluation) addWarning(summary, detail string, rng hcl.Range) {
	e.diags = append(e.diags, &hcl.Diagnostic{
		Severity: hcl.DiagWarning, Summary: summary, Detail: detail, Subject: rng.Ptr(),
	})
}

func (e *evaluation) duplicate(what, name string, again, first hcl.Range) {
	e.addError("Declared twice", fmt.Sprintf("The %s %q is already declared at %s.", what, name, position(first)), again)
}

func (e *evaluation) tooManyErrors() bool {
	return len(e.diags) > maxErrors && e.diags.HasErrors()
}

// warn warns of declarations that are valid, but probably not what the user wants.
func (e *evaluation) warn() {
	e.warnTotal()
	for i := range e.set.Services {
		d := &e.set.Services[i]
		if len(d.Spec.Routes) > 0 && len(d.Spec.Health) == 0 {
			rng, _ := e.places.find(pathOf("service", d.Name))
			e.addWarning("No health check", fmt.Sprintf(
				"The service %q has a route but no health check, so an instance counts as healthy after it has run "+
					"for a few seconds. Add health \"http\" { … }.",
				d.Name), rng)
		}
		e.warnEnsemble(d)
		if d.Scale != nil && !e.diags.HasErrors() {
			e.warnScale(d)
		}
	}
}
