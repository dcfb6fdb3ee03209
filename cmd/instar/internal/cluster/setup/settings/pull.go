package settings

import (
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

// Pull changes the directory so that it gives each node what that has now. An empty directory gets what the nodes have
// in common. Otherwise only the files of the nodes that differ are replaced. It returns the paths of the credentials,
// which it leaves out.
func (d *Directory) Pull(nodes []Node, mask Mask) (left []string, err error) {
	write := func(name, comment string, all Settings) {
		for i := range all {
			s, old := &all[i], d.files[name].find(all[i].key())
			_, isSecret := mask.show(s)
			wasSecret := old != nil && (old.text == onMachine || old.usesVariable())
			if isSecret || wasSecret && s.text != "null" {
				s.text, s.list, left = onMachine, nil, append(left, s.Path())
			}
		}
		text, _ := all.Render(comment)
		err = errors.Join(err, d.set(name, text))
	}

	if d.IsEmpty() {
		voters := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !n.IsVoter })
		write(allFile, "# The settings of all nodes. After a change: instar cluster configure DIR", common(nodes))
		if more := difference(common(nodes), common(voters)); len(voters) > 1 && len(more) > 0 {
			write(votersFile, "# What the voters add to all.hcl.", more)
		}
	}

	for _, n := range nodes {
		d.NoteSeen(n)
		if given, err := d.For(n); err == nil && len(Compare(given, n.Current)) == 0 {
			continue
		}
		shared, _ := resolve(d.shared(n), n) // the node's file removes what has no value
		write(n.file(), "# Only for the node "+n.Name+".", difference(shared, n.Current))
	}

	slices.Sort(left)
	return slices.Compact(left), err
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
