// Command narrow reads .goreleaser.yml, and prints it with only some platforms and programs. goreleaser has no flags
// for that when it builds packages. It adds the licences of what those programs link.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

type config struct {
	Dist     string
	Before   struct{ Hooks []string }
	Archives []archive
	Builds   []build
	NFPMs    []pack
	SBOMs    []any
	Rest     map[string]any `yaml:",inline"`
}

type build struct {
	ID, Main              string
	Dir                   string         `yaml:",omitempty"`
	Goos, Goarch, Targets []string       `yaml:",omitempty"`
	Rest                  map[string]any `yaml:",inline"`
}

type pack struct {
	IDs         []string
	PackageName string `yaml:"package_name,omitempty"`
	Contents    []content
	Rest        map[string]any `yaml:",inline"`
}

func main() {
	platforms := flag.String("platforms", "", "such as: linux/amd64 darwin/arm64 (default: all)")
	programs := flag.String("programs", "", "such as: instar instard (default: all)")
	dist := flag.String("dist", "dist", "the folder for the results")
	flag.Parse()

	if err := run(strings.Fields(*platforms), strings.Fields(*programs), *dist); err != nil {
		fmt.Fprintln(os.Stderr, "narrow:", err)
		os.Exit(1)
	}
}

func run(platforms, programs []string, dist string) error {
	c := config{Dist: dist}
	if err := yaml.NewDecoder(os.Stdin).Decode(&c); err != nil {
		return fmt.Errorf("read .goreleaser.yml: %w", err)
	}

	kept := c.keepBuilds(platforms, programs)
	for _, name := range slices.Concat(platforms, programs) {
		if !kept[name] {
			return fmt.Errorf(".goreleaser.yml builds nothing for %q (examples: PLATFORMS=linux/amd64 PROGRAMS=instar)", name)
		}
	}

	for i := range c.NFPMs {
		c.NFPMs[i].IDs = slices.DeleteFunc(c.NFPMs[i].IDs, func(id string) bool { return !kept[id] })
	}
	c.NFPMs = slices.DeleteFunc(c.NFPMs, func(p pack) bool { return len(p.IDs) == 0 })

	// The scanner that was just built writes the SBOMs, so it must run on this machine.
	if !kept["instar-scanner"] || !kept["linux/"+runtime.GOARCH] {
		c.SBOMs = nil
	}
	c.addLicences()
	c.fixFileInfo()
	return yaml.NewEncoder(os.Stdout).Encode(c)
}

// keepBuilds removes the builds that were not chosen, and returns the programs and platforms that are left.
func (c *config) keepBuilds(platforms, programs []string) map[string]bool {
	isChosen := func(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }
	kept := map[string]bool{}
	for i := range c.Builds {
		b := &c.Builds[i]
		for _, system := range b.Goos {
			for _, processor := range b.Goarch {
				if platform := system + "/" + processor; isChosen(platforms, platform) && isChosen(programs, b.ID) {
					b.Targets = append(b.Targets, system+"_"+processor)
					kept[b.ID], kept[platform] = true, true
				}
			}
		}
		b.Goos, b.Goarch = nil, nil
	}

	c.Builds = slices.DeleteFunc(c.Builds, func(b build) bool { return !kept[b.ID] })
	return kept
}
