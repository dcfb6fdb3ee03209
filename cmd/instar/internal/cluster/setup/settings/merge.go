package settings

import (
	"slices"
	"strings"
)

// Merge sorts the differences between the directory and a machine. In each Change, Before is the directory's setting,
// and After the machine's.
type Merge struct {
	Node      string
	Taken     []Change // were edited on the machine
	Pending   []Change // were edited in the directory, and wait for the next change of the machine
	Conflicts []Change // were edited on both sides, or on an unknown one. The directory keeps its value
}

// merge compares what the directory gives a node, and what the node has, with their last common state.
func (d *Directory) merge(n Node, given Settings, overwrites bool) Merge {
	m, agreed := Merge{Node: n.Name}, d.lastAgreed(n)
	for _, c := range Compare(given, n.Current) {
		was := agreed[digest(c.Setting().key())]
		if was == secretDigest && c.After != nil && n.Known.has(c.After) { // nobody has edited this credential
			was = digest(c.After.text)
		}

		switch {
		case agreed == nil:
			m.Conflicts = append(m.Conflicts, c)
		case c.Before != nil && c.Before.text == onMachine: // the machine has removed the value
			m.Taken = append(m.Taken, c)
		case isUnchanged(was, c.After, c.Before):
			m.Pending = append(m.Pending, c)
		case isUnchanged(was, c.Before, c.After):
			m.Taken = append(m.Taken, c)
		default:
			m.Conflicts = append(m.Conflicts, c)
		}
	}

	m.keepBlocksWhole(overwrites)
	if overwrites {
		m.Taken, m.Conflicts = append(m.Taken, m.Conflicts...), nil
	}
	return m
}

// isUnchanged reports whether one side still has a setting with the digest that it had; empty: it had none. A
// credential has no digest, so its two values cannot be told apart.
func isUnchanged(was string, side, other *Setting) bool {
	switch {
	case side == nil:
		return was == ""
	case was == secretDigest:
		return other == nil
	}
	return was == digest(side.text)
}

// keepBlocksWhole finds the blocks that one side has removed, and in which the other side has edited something. All
// that the machine has done to such a block is a conflict. If the machine wins, it decides about the whole block.
func (m *Merge) keepBlocksWhole(overwrites bool) {
	ofMachine, ofDirectory := slices.Concat(m.Taken, m.Conflicts), slices.Concat(m.Pending, m.Conflicts)
	var disputed []*Setting
	for _, c := range ofDirectory {
		isRemoval := c.Before == nil && c.After.Name == ""
		if isRemoval && slices.ContainsFunc(ofMachine, func(o Change) bool { return c.After.encloses(o.After) }) {
			disputed = append(disputed, c.After)
		}
	}
	for _, c := range ofMachine {
		isRemoval := c.After == nil && c.Before.Name == ""
		if isRemoval && slices.ContainsFunc(ofDirectory, func(o Change) bool { return c.Before.encloses(o.Before) }) {
			disputed = append(disputed, c.Before)
		}
	}

	moveToConflicts := func(c Change) bool {
		isDisputed := slices.ContainsFunc(disputed, func(block *Setting) bool { return block.encloses(c.Setting()) })
		if isDisputed {
			m.Conflicts = append(m.Conflicts, c)
		}
		return isDisputed
	}
	m.Taken = slices.DeleteFunc(m.Taken, moveToConflicts)
	if overwrites {
		m.Pending = slices.DeleteFunc(m.Pending, moveToConflicts)
	}
}

// encloses reports whether a setting is this head of a block, or in that block. It may be nil.
func (s *Setting) encloses(other *Setting) bool {
	return other != nil && strings.HasPrefix(other.key(), s.key())
}

// with returns the settings after some changes.
func (all Settings) with(changes []Change) Settings {
	out := slices.Clone(all)
	for _, c := range changes {
		if c.After != nil {
			out = out.overlay(Settings{*c.After})
			continue
		}
		out = slices.DeleteFunc(out, func(s Setting) bool { return s.key() == c.Before.key() })
	}
	return out
}
