// Package compose converts the files of Docker Compose into a declaration.
//
// compose-go loads and merges the files (load.go). Variables pass it as markers in the texts (reference.go). The
// converter first learns what concerns several services: passwords, tasks, volumes and ports. Then it writes one
// service after the other. Every key is converted, or gets a note with its position (keys.go).
//
// project.go has the passes of a project whose files stay its source. The client runs them on the files of its machine,
// and the leader on those of a commit (commit.go). So all files are read through a Disk.
package compose

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/instarhq/instar/core"
)

// Options say what to import.
type Options struct {
	Disk        Disk
	Files       []string // at least one; later ones override
	Out         string   // the directory of the declaration
	Name        string   // of the project; default: as in Compose
	Profiles    []string
	EnvFiles    []string          // instead of .env
	Variables   map[string]string // they override EnvFiles
	KeepVolumes bool              // use the engine's volumes with their data
	NodeDir     string            // the directory of the project on the node; default: that of the files
	Proxies     Proxies           // of the client's user

	// IsSource: the files are converted for each apply, and no user edits the declaration.
	IsSource  bool
	Existing  map[string]core.Spec  // what the cluster has, by service
	Images    map[string]core.Image // by service
	Hostnames map[string]string     // that services have, or had under Compose
	Published map[string][]string   // by service: its attribute publish, which the overlay may have set
	Blank     []string              // the variables of passwords that have no value in the cluster, either
	Failing   map[string]string     // by its name in the files: the output of a healthcheck that fails under Compose
}

// Result is a declaration, and what its user must know.
type Result struct {
	File     string    `json:"file"`
	HCL      []byte    `json:"-"`
	Services []string  `json:"services"`
	Notes    []Note    `json:"notes,omitempty"`
	Secrets  []*Secret `json:"secrets,omitempty"` // those that the declaration has no source for
	// Required has the variables without a default, each with an example that is valid.
	Required map[string]string `json:"required_variables,omitempty"`
	// NodeConfig has the blocks that the configuration of the nodes needs.
	NodeConfig string `json:"node_config,omitempty"`

	Project  string   `json:"project"`
	Inactive []string `json:"-"` // the services of other profiles
	EnvFiles []string `json:"-"` // that were read
	Unnamed  []string `json:"-"` // the services that would keep a host name of Options.Hostnames

	ComposeName string                 `json:"-"` // of the project, as Compose spells it
	Builds      map[string]BuildExtras `json:"-"` // by service
	// Awaited has, for each one-shot service that is no task of another one, the services that wait for it.
	Awaited map[string][]string `json:"-"`

	variables []string // that the files use
	// These have positions such as "compose.yaml:7", by the names in the declaration.
	placeOfService, placeOfBuild, placeOfSecret map[string]string
}

// converter is the state of one import.
type converter struct {
	*input
	result   Result
	prefix   string     // of all names
	services []*service // in the order of the files
	traefik  traefik

	variables map[string]*variable
	passwords map[string]bool      // the names of variables that hold one
	literals  map[string]reference // known passwords by value
	secrets   []*Secret
	configs   []config
	volumes   []*volume
	listeners []listener
	allowed   map[string][]string // what nodes must allow, by attribute
	refusals  []string            // of a commit

	serviceNames, variableNames, secretNames, configNames, routeNames namespace
}

// service is a service of the compose file.
type service struct {
	types.ServiceConfig
	name       string            // in instar
	env        map[string]string // marked
	isOneShot  bool
	isSingle   bool
	isEarly    bool       // its peers call it before it is healthy
	hasData    bool       // it writes to a volume
	tasks      []*service // one-shot services that have become its tasks
	ports      []*port    // the best known is first
	imagePorts []int      // of EXPOSE, without those in ports
	published  []string   // see Options.Published
	mentions   []string   // the host names in its texts

	coolifyRoutes []coolifyRoute
	routers       []*router // of Traefik

	permissions    map[string]string // mount_permissions
	block, compute *block
}

func (s *service) key(more ...string) key { return key{"services", s.Name}.with(more...) }

func (s *service) isGlobal() bool {
	return s.Deploy.Mode == "global" && !s.isOneShot && s.GetScale() > 0
}

func (s *service) hasReplicas() bool { return s.GetScale() > 1 || s.isGlobal() }

// Import converts compose files. It writes nothing.
func Import(ctx context.Context, o Options) (*Result, error) {
	if o.isCommit() {
		o.budget().spent.Store(0)
	}
	result, err := convert(ctx, o)

	// What was left out for the limits causes other errors, which would mislead.
	if exceeded := o.budget().exceeded(); exceeded != nil {
		return nil, fmt.Errorf("%s: %w", o.Files[0], exceeded)
	}
	return result, err
}

func convert(ctx context.Context, o Options) (*Result, error) {
	in, err := load(ctx, o)
	if err != nil {
		return nil, err
	}
	c := &converter{
		input: in, prefix: namespace{}.take(in.project.Name),
		variables: map[string]*variable{}, passwords: map[string]bool{}, literals: map[string]reference{},
		allowed: map[string][]string{}, serviceNames: namespace{}, variableNames: namespace{},
		secretNames: namespace{}, configNames: namespace{}, routeNames: namespace{},
	}
	c.result = Result{File: filepath.Join(o.Out, c.prefix+".hcl"), Required: map[string]string{}}
	c.result.Project, c.result.EnvFiles = c.prefix, in.EnvFiles
	c.result.ComposeName, c.result.Builds = in.project.Name, map[string]BuildExtras{}
	err = c.readServices()
	if err != nil {
		return nil, err
	}
	c.readCoolify()
	c.findPasswords()
	c.readTraefik()
	c.findTasks()
	for _, s := range c.services {
		c.addImageVolumes(s)
	}
	c.findVolumes()
	c.findPorts()
	c.findPeers()
	for _, s := range c.services {
		c.writeService(s)
	}
	locals := c.writeEnvironments()
	c.noteKeys()
	c.noteNetworks()
	c.noteProxies()
	c.noteBlankVariables()
	c.noteCutValues()
	c.noteOverlay()
	c.writeFile(locals)
	c.notePlaces()
	if err := c.failure(); err != nil {
		return nil, err
	}
	return &c.result, nil
}

// notePlaces keeps the positions with which the leader explains a refusal.
func (c *converter) notePlaces() {
	if !c.isCommit() {
		return
	}
	r := &c.result
	r.placeOfService = map[string]string{}
	r.placeOfBuild = map[string]string{}
	r.placeOfSecret = map[string]string{}
	for _, s := range c.services {
		r.placeOfService[s.name] = c.positions.find(s.key()).place()
		r.placeOfBuild[s.name] = c.positions.find(s.key("build")).place()
	}
	for _, s := range c.secrets {
		r.placeOfSecret[s.Name] = c.entryWith("", s).place()
	}
}

func (c *converter) readServices() error {
	var names []string
	for _, e := range c.positions.entries {
		if e.key.matches("services.*") && !c.IsSource { // another order must cause no rollout
			names = append(names, e.key[1])
		}
	}
	for _, name := range append(names, c.project.ServiceNames()...) {
		config, isActive := c.project.Services[name]
		if !isActive || c.service(name) != nil {
			continue
		}
		s := &service{ServiceConfig: config, name: c.serviceNames.inProject(c.prefix, name)}
		s.Deploy = cmp.Or(s.Deploy, &types.DeployConfig{})
		if s.Image == "" && s.Build == nil {
			return c.positions.find(s.key()).errorf("it has neither image nor build; name an override after its main file")
		}
		s.published = c.Published[s.name]
		c.addImageHealth(s)
		err := cmp.Or(c.readEnv(s), c.readLabels(s), c.checkFiles(s))
		if err != nil {
			return err
		}
		c.services = append(c.services, s)
	}
	if len(c.services) == 0 {
		return c.positions.find(key{"services"}).errorf("there is no service; if all have profiles, use -profile")
	}
	return c.checkDependencies()
}

// service returns a service by its name in the compose file, or nil.
func (c *converter) service(name string) *service {
	return first(c.services, func(s *service) bool { return s.Name == name })
}

// first returns the first item that matches, or the zero value.
func first[T any](items []T, matches func(T) bool) (none T) {
	i := slices.IndexFunc(items, matches)
	if i < 0 {
		return none
	}
	return items[i]
}

func (c *converter) remove(s *service) {
	c.services = slices.DeleteFunc(c.services, func(other *service) bool { return other == s })
	for _, other := range c.services {
		delete(other.DependsOn, s.Name)
	}
}

// allowVolumes is the attribute of a node's block volumes. All others that allow something belong to the driver.
const allowVolumes = "allow"

func (c *converter) allow(attribute string, entries ...string) {
	c.allowed[attribute] = append(c.allowed[attribute], entries...)
}

func (c *converter) nodeConfig() string {
	target, volumes := newBlock("compute", "docker", "local"), newBlock("volumes")
	for attribute, entries := range inOrder(c.allowed) {
		b := target
		if attribute == allowVolumes {
			b = volumes
		}
		b.set(attribute, texts(sortedSet(entries)))
	}
	blocks := slices.DeleteFunc([]*block{target, volumes}, (*block).isEmpty)
	return string(hclwrite.Format([]byte(strings.Join(each(blocks, (*block).String), "\n"))))
}

func (c *converter) writeFile(locals *block) {
	r := &c.result
	slices.SortStableFunc(r.Notes, compareNotes)
	head := comment("Imported from " + strings.Join(each(c.Files, filepath.Base), ", ") + ".")
	for _, n := range r.Notes {
		n.File = c.disk.relativePath(c.dir, n.File)
		s := c.service(n.service)
		if s == nil {
			head += comment(n.String())
			continue
		}
		s.block.comments = append(s.block.comments, n.String())
	}
	r.NodeConfig = c.nodeConfig()
	if r.NodeConfig != "" {
		head += "#\n# The configuration of the nodes needs:\n#   " + strings.ReplaceAll(r.NodeConfig, "\n", "\n#   ") + "\n"
	}
	var blocks []*block
	for _, v := range inOrder(c.variables) {
		blocks = append(blocks, v.block)
	}
	if !locals.isEmpty() {
		blocks = append(blocks, locals)
	}
	for _, s := range c.secrets {
		blocks = append(blocks, s.block())
		if s.file == "" {
			r.Secrets = append(r.Secrets, s)
		}
	}
	for _, f := range c.configs {
		blocks = append(blocks, newBlock("config", f.name).set(f.attribute, f.data))
	}
	for _, s := range c.services {
		blocks, r.Services = append(blocks, s.block), append(r.Services, s.name)
	}
	r.HCL = hclwrite.Format([]byte(head + "\n" + paragraphs(each(blocks, (*block).String)) + "\n"))
}
