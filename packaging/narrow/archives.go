package main

import "go.yaml.in/yaml/v3"

type archive struct {
	Files      []content
	BuildsInfo fileInfo       `yaml:"builds_info"`
	Rest       map[string]any `yaml:",inline"`
}

// content is a file of a package or of an archive.
type content struct {
	Src  string
	Dst  string         `yaml:",omitempty"`
	Info *fileInfo      `yaml:",omitempty"`
	Rest map[string]any `yaml:",inline"`
}

// UnmarshalYAML also reads the short form, which is only the source.
func (c *content) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		return node.Decode(&c.Src)
	}
	type long content
	return node.Decode((*long)(c))
}

type fileInfo struct{ Owner, Group, MTime string }

// fixFileInfo keeps the time and the owner of the checkout out of the archives. goreleaser has that only for each file.
func (c *config) fixFileInfo() {
	info := fileInfo{Owner: "root", Group: "root", MTime: "{{ .CommitDate }}"}
	for i := range c.Archives {
		a := &c.Archives[i]
		a.BuildsInfo = info
		for j := range a.Files {
			a.Files[j].Info = &info
		}
	}
}
