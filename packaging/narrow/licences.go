package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// addLicences lets goreleaser first write the licences of what each package links, and then put them into that
// package and into the archives. They depend on the programs that are left, so they are not in .goreleaser.yml.
func (c *config) addLicences() {
	for i := range c.NFPMs {
		p := &c.NFPMs[i]
		name := cmp.Or(p.PackageName, "instar")
		file := "build/licences/" + name + ".txt"
		c.Before.Hooks = append(c.Before.Hooks, fmt.Sprintf("licences %q %s", file, strings.Join(c.programsOf(p), " ")))

		p.Contents = append(p.Contents, content{Src: file, Dst: "/usr/share/doc/" + name + "/third-party-licences.txt"})
		for j := range c.Archives {
			a := &c.Archives[j]
			a.Files = append(a.Files, content{Src: file, Dst: "third-party-licences/" + name + ".txt"})
		}
	}
}

// programsOf returns the programs of a package, as packaging/licences takes them.
func (c *config) programsOf(p *pack) (programs []string) {
	for _, b := range c.Builds {
		if !slices.Contains(p.IDs, b.ID) {
			continue
		}
		for _, target := range b.Targets {
			system, _, _ := strings.Cut(target, "_")
			programs = append(programs, system+":"+cmp.Or(b.Dir, ".")+":"+b.Main)
		}
	}
	return slices.Compact(programs)
}
