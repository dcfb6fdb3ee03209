package settings

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The file pulled.txt has two lines for each node:
//
//	NODE STAMP                 which file of the machine the directory has seen
//	NODE RUN KEY=VALUE…        what that file had, as digests; RUN was the machine's last change
//
// It has no digest of a whole file, or of a value that may be a credential: that would allow guessing a password.

const (
	noRun        = "-"
	secretDigest = "?"
)

// outline has the digests of the values of a file, by those of their keys.
type outline map[string]string

func digest(text string) string { return fmt.Sprintf("%.5x", sha256.Sum256([]byte(text))) }

func outlineOf(all Settings) outline {
	o := outline{}
	for _, s := range all {
		o[digest(s.key())] = digest(s.text)
	}
	return o
}

// sighting is what the directory knows of the file of a machine.
type sighting struct {
	stamp   string
	run     string
	outline outline // nil: an earlier release has seen the file
}

func (d *Directory) sightings() map[string]sighting {
	all := map[string]sighting{}
	for line := range strings.Lines(string(d.texts[stampsFile])) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] == "#" {
			continue
		}

		seen := all[words[0]]
		if len(words) == 2 {
			seen.stamp = words[1]
		} else {
			seen.run, seen.outline = words[1], outline{}
		}
		for _, entry := range words[2:] {
			key, value, _ := strings.Cut(entry, "=")
			seen.outline[key] = value
		}
		all[words[0]] = seen
	}
	return all
}

// HasSeen reports whether the current file of a node was pulled into the directory.
func (d *Directory) HasSeen(n Node) bool {
	return n.Stamp != "" && d.sightings()[n.Name].stamp == n.Stamp
}

// NoteSeen makes HasSeen true.
func (d *Directory) NoteSeen(n Node, mask Mask) {
	seen := sighting{stamp: n.Stamp, run: cmp.Or(n.Run, noRun), outline: outlineOf(n.Current)}
	for _, s := range n.Current {
		_, isSecret := mask.show(&s)
		if isSecret || d.hidesValue(s.key()) {
			seen.outline[digest(s.key())] = secretDigest
		}
	}

	all := d.sightings()
	all[n.Name] = seen
	text := []byte("# What instar has read from the machines, and when their files were written. Commit this file.\n")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		text = append(text, all[name].lines(name)...)
	}
	d.texts[stampsFile] = text
}

func (s sighting) lines(node string) string {
	text := node + " " + s.stamp + "\n"
	if len(s.outline) == 0 {
		return text
	}

	words := []string{node, s.run}
	for _, key := range slices.Sorted(maps.Keys(s.outline)) {
		words = append(words, key+"="+s.outline[key])
	}
	return text + strings.Join(words, " ") + "\n"
}

// hidesValue reports whether a file of the directory treats a setting as a credential.
func (d *Directory) hidesValue(key string) bool {
	for _, file := range d.files {
		if s := file.find(key); s != nil && s.isHidden() {
			return true
		}
	}
	return false
}

// lastAgreed returns the file of a machine as it was when the directory last matched it: at a pull, or after a change.
// It is empty for a machine that is new to the directory, and nil if it is unknown.
func (d *Directory) lastAgreed(n Node) outline {
	seen, wasSeen := d.sightings()[n.Name]
	switch {
	case !wasSeen:
		return outline{}
	case d.HasSeen(n):
		return outlineOf(n.Current)
	case seen.run == cmp.Or(n.Run, noRun):
		return seen.outline
	case n.Known != nil:
		return outlineOf(n.Known)
	}
	return nil
}
