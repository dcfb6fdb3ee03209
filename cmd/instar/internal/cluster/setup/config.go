package setup

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/sdk/textfile"
)

const (
	configFile  = "/etc/instar/instard.hcl"
	apiPort     = 4747
	clusterPort = 4748
)

// config is what these commands need of a node's configuration. instard checks the rest.
type config struct {
	dataDir, socket string
	node, cluster   string // names; empty: the defaults
	address         string // for other members; empty: it has no cluster block
	advertise       string // empty: address is where it listens, and the cluster knows that as an IP
	api             string // where the API listens; empty: only on the socket
	hasCompute      bool   // it has a compute target
}

// packaged has the paths in the configuration of the package.
var packaged = config{dataDir: "/var/lib/instar", socket: "/run/instar/instar.sock"}

func parseConfig(text []byte) (config, error) {
	type block struct {
		Name      string   `hcl:"name,optional"`
		Listen    string   `hcl:"listen,optional"`
		Advertise string   `hcl:"advertise,optional"`
		Socket    string   `hcl:"socket,optional"`
		Rest      hcl.Body `hcl:",remain"`
	}
	var root struct {
		DataDir string   `hcl:"data_dir,optional"`
		Name    string   `hcl:"cluster,optional"`
		Node    *block   `hcl:"node,block"`
		Cluster *block   `hcl:"cluster,block"`
		API     *block   `hcl:"api,block"`
		Rest    hcl.Body `hcl:",remain"`
	}
	text, err := textfile.Decode(text)
	if err != nil {
		return config{}, fmt.Errorf("%s: %w", configFile, err)
	}
	file, diags := hclsyntax.ParseConfig(text, configFile, hcl.InitialPos)
	if !diags.HasErrors() {
		diags = gohcl.DecodeBody(file.Body, nil, &root)
	}
	if diags.HasErrors() {
		return config{}, diags
	}
	none := &block{}
	c := config{dataDir: cmp.Or(root.DataDir, packaged.dataDir), node: cmp.Or(root.Node, none).Name, cluster: root.Name}
	c.socket = cmp.Or(cmp.Or(root.API, none).Socket, path.Join(c.dataDir, "instar.sock"))
	if body, is := file.Body.(*hclsyntax.Body); is {
		c.hasCompute = slices.ContainsFunc(body.Blocks, func(b *hclsyntax.Block) bool { return b.Type == "compute" })
	}
	c.api = cmp.Or(root.API, none).Listen
	if root.Cluster != nil {
		c.cluster = cmp.Or(root.Cluster.Name, root.Name)
		c.advertise = root.Cluster.Advertise
		c.address = cmp.Or(root.Cluster.Advertise, root.Cluster.Listen, fmt.Sprint("0.0.0.0:", clusterPort))
	}
	return c, nil
}

const configTemplate = `# Configuration of instard, written by instar cluster up, which does not change it again.
# /usr/share/doc/instar/docs/reference/configuration.md has all settings. To change them: instar cluster configure

data_dir = %q

node {
  name = %q
}

cluster {
  name   = %q
  listen = %q # for other members, with mutual TLS
}

api {
  socket = %q # for the local administrator
  listen = ":%d" # HTTPS, for users and programs with a token
}

`

// witnessConfig ends the configuration of a witness.
const witnessConfig = "# This node is a witness: it has no targets, so it only votes.\n"

func renderConfig(m *machine, cluster, address string) string {
	text := fmt.Sprintf(configTemplate, m.config.dataDir, m.name, cluster, address, m.config.socket, apiPort)
	if m.isWitness {
		return text + witnessConfig
	}
	text += `traffic "proxy" "local" {}` + "\n" + `compute "process" "local" {}` + "\n"
	if m.hasDocker {
		text += `compute "docker" "local" {}` + "\n"
	}
	return text
}
