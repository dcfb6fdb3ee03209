package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// savedNode is the part of a node in a backup. Every node can write to the repository, so none of it is trusted.
type savedNode struct {
	backupindex.Node
	name, snapshot string
	targets        []nodeconfig.Target
}

type savedTarget struct {
	nodeconfig.Target
	from *savedNode
}

type savedDriver struct {
	core.Driver
	from *savedNode
}

// equipment is what the lost nodes had, and this one lacks.
type equipment struct {
	config  *nodeconfig.Config // of this node; nil: the client cannot read it
	has     map[string]bool    // its targets by KIND/DRIVER/NAME, and its drivers by KIND/DRIVER
	targets []savedTarget
	drivers []savedDriver

	allowances []allowance
}

func (e *equipment) isEmpty() bool { return len(e.targets)+len(e.drivers)+len(e.allowances) == 0 }

func driverID(t *nodeconfig.Target) string { return string(t.Kind) + "/" + t.Driver }
func targetID(t *nodeconfig.Target) string { return core.LeaseID(t.Kind, t.Driver, t.Name) }

// driverOf returns the description of a target's driver; zero: the node had none.
func (n *savedNode) driverOf(t *nodeconfig.Target) core.Driver {
	for _, d := range n.Drivers {
		if d.Kind == t.Kind && d.Name == t.Driver {
			return d
		}
	}
	return core.Driver{}
}

// findEquipment names the missing targets, allowances and drivers, before the operator agrees to the restore.
func (s *site) findEquipment(ctx context.Context) (err error) {
	e := &s.equipment
	e.config, err = s.loadOwnConfig(ctx)
	if err != nil && s.c.Bool("with-targets") {
		return err
	}
	if err := s.findPresent(ctx); err != nil {
		return err
	}

	nodes := s.readNodes(ctx)
	e.chooseTargets(nodes)
	s.chooseDrivers(nodes)
	for _, difference := range e.chooseAllowances(nodes) {
		s.report.Note("%s; this node keeps its own", difference)
	}

	lacks := "this node lacks"
	if e.config == nil && !s.hasState {
		lacks = "this node may need" // it tells nothing before it is a member
	}
	for _, t := range e.targets {
		s.report.Note("%s the target %s of node %s", lacks, targetID(&t.Target), t.from.name)
	}
	for _, d := range e.drivers {
		s.report.Note("%s the driver %s/%s of node %s", lacks, d.Kind, d.Name, d.from.name)
	}
	for _, a := range e.allowances {
		s.report.Note("%s %s in the target %s, which node %s had", lacks, a.text(), targetID(&a.Target), a.from.name)
	}
	if !e.isEmpty() && !s.c.Bool("with-targets") {
		s.report.Note("on the node, -with-targets shows these, asks, and installs them from the backup")
	}
	return nil
}

// loadOwnConfig returns the configuration on this machine, if it is that of the node that is restored.
func (s *site) loadOwnConfig(ctx context.Context) (*nodeconfig.Config, error) {
	const hint = "run this on the node, as root or as the user of instard, with the same -config FILE as instard"
	path := s.c.String("config")
	config, err := nodeconfig.Load(path)
	if err != nil {
		return nil, ui.Failed("-with-targets: %v", err).WithHint(hint)
	}

	if s.c.IsSet("data-dir") {
		config.DataDir = s.c.String("data-dir")
	}
	if config.DataDir == "" {
		return nil, ui.Usage("%s has no data_dir", path).WithHint("give the same -data-dir DIR as to instard")
	}
	if config.Socket == "" {
		config.Socket = filepath.Join(config.DataDir, "instar.sock")
	}

	local, err := client.Open(client.Options{Address: "unix://" + config.Socket})
	if err != nil {
		return nil, err
	}
	defer local.Close()
	if health, err := local.Health(ctx); err != nil || health.Node != s.node {
		return nil, ui.Failed("-with-targets: node %s does not answer at the socket of %s", s.node, path).WithHint(hint)
	}
	return config, nil
}

// findPresent finds the targets and drivers of this node. A node that waits for its cluster has only files to tell.
func (s *site) findPresent(ctx context.Context) error {
	e := &s.equipment
	e.has = map[string]bool{}
	if e.config != nil {
		for _, t := range e.config.Targets {
			e.has[targetID(&t)] = true
		}
	}
	if !s.hasState {
		return nil
	}

	drivers, err := connect.All(ctx, s.api.Drivers, client.List{})
	for _, v := range drivers {
		if v.Driver.Node != s.node {
			continue
		}
		e.has[string(v.Driver.Kind)+"/"+v.Driver.Name] = true
		for _, t := range v.Targets {
			e.has[t.Target.ID()] = true
		}
	}
	return err
}

// hasDriver reports whether this node has the binary for a target.
func (e *equipment) hasDriver(t *nodeconfig.Target) bool {
	if e.has[driverID(t)] || e.config == nil {
		return e.has[driverID(t)]
	}

	if pin := e.pin(t.Kind, t.Driver); pin != nil {
		return slices.ContainsFunc(pin.SHA256, func(digest string) bool {
			return exists(nodesettings.In(e.config.DataDir).Binary(t.Kind, t.Driver, digest))
		})
	}

	own, _ := os.Executable() // the packages put instard and its drivers beside the client
	dirs := append([]string{filepath.Dir(own), filepath.Join(e.config.DataDir, lockfile.PluginDir)},
		e.config.PluginDirs...)
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return exists(filepath.Join(dir, "instar-"+string(t.Kind)+"-"+t.Driver))
	})
}

func (e *equipment) pin(kind core.DriverKind, driver string) *nodesettings.Pin {
	if e.config == nil {
		return nil
	}
	return nodesettings.FindPin(e.config.Pins, kind, driver)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// readNodes returns the nodes of the backup, beginning with the one that had this node's name.
func (s *site) readNodes(ctx context.Context) (nodes []*savedNode) {
	for _, part := range s.backup.Parts {
		if part.Service != "" || part.Snapshot == "" {
			continue
		}

		node, err := s.readNode(ctx, &part)
		switch {
		case err != nil:
			s.report.Warn("the targets of node %s are unknown: %v", part.Node, err)
		case part.Node == s.node:
			nodes = slices.Insert(nodes, 0, node)
		default:
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (s *site) readNode(ctx context.Context, part *core.BackupPart) (*savedNode, error) {
	node := &savedNode{name: part.Node, snapshot: part.Snapshot}
	if err := core.CheckName("node", node.name); err != nil {
		return nil, err
	}

	var index bytes.Buffer
	err := s.repository.Dump(ctx, part.Snapshot, "/"+backupindex.NodeFile, &index)
	if err == nil {
		err = json.Unmarshal(index.Bytes(), &node.Node)
	} else { // earlier releases have saved only the configuration
		node.Files, err = s.readRootFiles(ctx, part.Snapshot)
	}
	if err != nil {
		return nil, err
	}

	config, err := nodeconfig.Parse(node.Files)
	if err != nil {
		return nil, err
	}
	node.targets = config.Targets
	return node, nil
}

func (s *site) readRootFiles(ctx context.Context, snapshot string) (map[string][]byte, error) {
	entries, err := s.repository.List(ctx, snapshot, "/")
	files := map[string][]byte{}
	for _, entry := range entries {
		if !entry.Mode.IsRegular() {
			continue
		}

		var content bytes.Buffer
		if err := s.repository.Dump(ctx, snapshot, entry.Path, &content); err != nil {
			return nil, err
		}
		files[entry.Path] = content.Bytes()
	}
	return files, err
}

// chooseTargets takes each missing target from the first node that had it.
func (e *equipment) chooseTargets(nodes []*savedNode) {
	carriers := map[string]*savedNode{} // by driver
	for _, node := range nodes {
		for _, t := range node.targets {
			if carriers[driverID(&t)] == nil {
				carriers[driverID(&t)] = node
			}

			// The proxies of several machines would compete for the ports of this one.
			isLocalTraffic := t.Kind == core.DriverTraffic && node.driverOf(&t).Scope != core.ScopeCluster
			if e.has[targetID(&t)] || isLocalTraffic && carriers[driverID(&t)] != node {
				continue
			}
			e.has[targetID(&t)], e.targets = true, append(e.targets, savedTarget{t, node})
		}
	}
}

// chooseDrivers finds a binary for each target whose driver is missing. It leaves out the targets without one, because
// rollouts would wait for them.
func (s *site) chooseDrivers(nodes []*savedNode) {
	e := &s.equipment
	seen := map[string]bool{}
	for _, node := range nodes {
		for _, t := range node.targets {
			if seen[driverID(&t)] || e.hasDriver(&t) {
				continue
			}
			seen[driverID(&t)] = true

			if binary, isSaved := e.findBinary(nodes, &t); isSaved {
				e.drivers = append(e.drivers, binary)
			} else if e.config != nil || s.hasState {
				s.report.Warn("target %s needs the driver %s, and the backup has no binary that fits this node: install it",
					targetID(&t), driverID(&t))
				e.targets = slices.DeleteFunc(e.targets, func(o savedTarget) bool { return driverID(&o.Target) == driverID(&t) })
			}
		}
	}
}

// findBinary returns a binary for this architecture that the node's pin allows.
func (e *equipment) findBinary(nodes []*savedNode, t *nodeconfig.Target) (savedDriver, bool) {
	pin := e.pin(t.Kind, t.Driver)
	for _, node := range nodes {
		d := node.driverOf(t)
		canRun := e.config == nil || node.Architecture == runtime.GOARCH
		isAllowed := pin == nil || slices.Contains(pin.SHA256, d.SHA256)
		if d.Path != "" && canRun && isAllowed {
			return savedDriver{d, node}, true
		}
	}
	return savedDriver{}, false
}
