package settings

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"
)

// ownPaths are the settings that no other node can share.
var ownPaths = []string{"node.name", "cluster.listen", "cluster.advertise", "cluster.relay"}

// isOwn reports whether a setting would be wrong on another machine.
func (s *Setting) isOwn() bool {
	at, err := netip.ParseAddrPort(strings.Trim(s.text, `"`))
	return slices.Contains(ownPaths, s.Path()) || s.Name == "listen" && err == nil && at.Addr().IsGlobalUnicast()
}

// Pulled is the result of Pull.
type Pulled struct {
	Nodes       []Merge  // empty if the directory was empty
	Credentials []string // the paths of the values that stay on the machines
}

// Pull writes into the directory what was edited on the machines, and keeps what was edited in the directory. With
// overwrites, the machines win conflicts. An empty directory gets all settings, and those that the nodes have in common
// only once.
func (d *Directory) Pull(nodes []Node, mask Mask, overwrites bool) (Pulled, error) {
	p := puller{dir: d, mask: mask}
	if d.IsEmpty() {
		p.fill(nodes)
	} else {
		for _, n := range nodes {
			p.takeEdits(n, overwrites)
		}
	}

	slices.Sort(p.Credentials)
	p.Credentials = slices.Compact(p.Credentials)
	return p.Pulled, p.err
}

type puller struct {
	Pulled
	dir  *Directory
	mask Mask
	err  error
}

func (p *puller) fill(nodes []Node) {
	p.write(allFile, "# The settings of all nodes. After a change: instar cluster configure DIR", common(nodes), nil)

	voters := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !n.IsVoter })
	if more := difference(common(nodes), common(voters)); len(voters) > 1 && len(more) > 0 {
		p.write(votersFile, "# What the voters add to all.hcl.", more, nil)
	}

	for _, n := range nodes {
		if given, _ := p.dir.For(n); len(Compare(given, n.Current)) > 0 {
			p.writeOwn(n, n.Current, nil)
		}
		p.dir.NoteSeen(n, p.mask)
	}
}

func (p *puller) takeEdits(n Node, overwrites bool) {
	given, _ := p.dir.For(n) // a value that the machine lacks stays on_machine, and so is a difference
	merged := p.dir.merge(n, given, overwrites)
	p.Nodes = append(p.Nodes, merged)

	if len(merged.Taken) > 0 {
		p.writeOwn(n, given.with(merged.Taken), p.dir.files[n.file()].without(merged.Taken))
	}

	// With a conflict, the next change must still refuse to replace the machine's edit.
	if len(merged.Conflicts) == 0 {
		p.dir.NoteSeen(n, p.mask)
	}
}

// without returns the settings that no change is about.
func (all Settings) without(changes []Change) Settings {
	return slices.DeleteFunc(slices.Clone(all), func(s Setting) bool {
		return slices.ContainsFunc(changes, func(c Change) bool { return c.Setting().key() == s.key() })
	})
}

// writeOwn replaces the file of a node, so that the node gets the wanted settings.
func (p *puller) writeOwn(n Node, wanted, kept Settings) {
	shared, _ := resolve(p.dir.shared(n), n) // the node's file removes what has no value
	p.write(n.file(), "# Only for the node "+n.Name+".", difference(shared, wanted), kept)
}

// write replaces a file. The settings of kept are from that file, and stay as they were written. Of the others, it
// leaves the credentials out.
func (p *puller) write(name, comment string, all, kept Settings) {
	for i := range all {
		s, old := &all[i], p.dir.files[name].find(all[i].key())
		if own := kept.find(s.key()); own != nil {
			*s = own.asWritten()
			continue
		}

		_, isSecret := p.mask.show(s)
		wasSecret := old != nil && old.isHidden() && s.text != "null"
		if isSecret || wasSecret {
			s.text, s.list, p.Credentials = onMachine, nil, append(p.Credentials, s.Path())
		}
	}

	text, _ := all.Render(comment)
	p.err = errors.Join(p.err, p.dir.set(name, text))
}

// isHidden reports whether the directory does not have the value of a setting.
func (s *Setting) isHidden() bool { return s.text == onMachine || s.usesVariable() }

// asWritten returns a setting that is rendered with its calls of env, instead of their results.
func (s *Setting) asWritten() Setting {
	written := *s
	written.text, written.list = cmp.Or(s.source, s.text), nil
	for _, block := range s.list {
		var parts Settings
		for _, part := range block {
			parts = append(parts, part.asWritten())
		}
		written.list = append(written.list, parts)
	}
	return written
}

// Add writes the name and the address of a new node into its file. If the directory has only additions, and so no
// data_dir, the node gets the rest of its default configuration, too.
func (d *Directory) Add(n Node, defaults Settings) error {
	own := d.files[n.file()]
	given := d.shared(n).overlay(own)
	if given.find("data_dir") != nil {
		defaults = slices.DeleteFunc(slices.Clone(defaults), func(s Setting) bool { return !s.isOwn() })
	}

	var more Settings
	for _, s := range difference(given, defaults.overlay(given).overlay(own)) {
		head := Setting{Blocks: s.Blocks}
		switch block := own.find(head.key()); {
		case block == nil:
			more = append(more, s)
		case s.Name != "" && s.Path() != "node.name": // that is the host name anyway
			return block.Errorf("this block needs the line: %s = %s", s.Name, s.text)
		}
	}
	if len(more) == 0 {
		return nil
	}

	text, _ := more.Render("")
	return d.set(n.file(), edit(d.texts[n.file()], func(old string) string {
		return strings.TrimPrefix(old+"\n", "\n") + string(text)
	}))
}

// RemoveTargets writes into the file of a node that it gets none of the shared compute and traffic targets.
func (d *Directory) RemoveTargets(n Node) error {
	isOfTarget := func(s Setting) bool {
		isTarget := func(kind string) bool { return strings.HasPrefix(s.Blocks[0], kind+" ") }
		return len(s.Blocks) > 0 && slices.ContainsFunc([]string{"compute", "traffic"}, isTarget)
	}
	own := d.files[n.file()]
	given := d.shared(n).overlay(own)
	removals := difference(given, slices.DeleteFunc(slices.Clone(given), isOfTarget))
	for _, s := range removals {
		if block := own.find((&Setting{Blocks: s.Blocks}).key()); block != nil {
			return block.Errorf("a witness has no targets; delete this block")
		}
	}
	if len(removals) == 0 {
		return nil
	}

	text, _ := removals.Render("")
	return d.set(n.file(), edit(d.texts[n.file()], func(old string) string {
		return strings.TrimPrefix(old+"\n", "\n") + "# This node is a witness.\n" + string(text)
	}))
}

func common(nodes []Node) Settings {
	if len(nodes) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(nodes[0].Current), func(s Setting) bool {
		return s.isOwn() || slices.ContainsFunc(nodes, func(n Node) bool { return !n.Current.has(&s) })
	})
}

// difference returns the file whose overlay turns base into wanted.
func difference(base, wanted Settings) (file Settings) {
	for _, c := range Compare(base, wanted) {
		s := *c.Setting()
		switch {
		case c.After == nil && file.removes(&s):
			continue
		case c.After == nil && s.Name == "":
			s = Setting{Blocks: s.Blocks, Name: removeName, text: "true"}
		case c.After == nil:
			s = Setting{Blocks: s.Blocks, Name: s.Name, text: "null"}
		case c.Before != nil:
			s.fromEnv = c.Before.usesVariable() // another value in the place of a credential is one, too
		}

		for depth := range s.Blocks {
			file = file.overlay(Settings{{Blocks: s.Blocks[:depth+1]}})
		}
		if s.Name != "" {
			file = append(file, s)
		}
	}
	return file
}

// removes reports whether a file removes a block around a setting.
func (all Settings) removes(s *Setting) bool {
	return slices.ContainsFunc(all, func(r Setting) bool {
		return r.Name == removeName && strings.HasPrefix(s.key(), strings.TrimSuffix(r.key(), removeName))
	})
}
