package match

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/plugins/scanner/bill"
)

// artifact has the identifiers that reports and statements use for an artifact.
type artifact struct {
	digests []string // "sha256:…"
	names   []string // image references, and package URLs derived from them
}

func identify(id string, content bill.Content) artifact {
	a := artifact{digests: slices.Clone(content.Digests)}
	if _, digest, ok := strings.Cut(id, "@"); ok && !slices.Contains(a.digests, digest) {
		a.digests = append(a.digests, digest)
	}
	for _, name := range content.Names {
		a.names = append(a.names, name)
		a.names = append(a.names, packageURLs(name)...)
	}
	return a
}

// packageURLs converts an image reference to package URLs. There are two for Docker Hub, because it has two names.
func packageURLs(reference string) []string {
	repository, digest, _ := strings.Cut(reference, "@")
	var tag string
	if at := strings.LastIndex(repository, ":"); at > strings.LastIndex(repository, "/") {
		repository, tag = repository[:at], repository[at+1:]
	}
	host, _, ok := strings.Cut(repository, "/")
	if !ok || !strings.ContainsAny(host, ".:") && host != "localhost" {
		if !ok {
			repository = "library/" + repository
		}
		repository = "docker.io/" + repository
	}
	repositories := []string{repository}
	if rest, ok := strings.CutPrefix(repository, "docker.io/"); ok {
		repositories = append(repositories, "index.docker.io/"+rest)
	}
	var out []string
	for _, repository := range repositories {
		url := "pkg:oci/" + repository[strings.LastIndex(repository, "/")+1:]
		if digest != "" {
			url += "@" + strings.ReplaceAll(digest, ":", "%3A")
		}
		url += "?repository_url=" + repository
		if tag != "" {
			url += "&tag=" + tag
		}
		out = append(out, url)
	}
	return out
}

// reports returns the reports of other scanners about an artifact.
func (m *Matcher) reports(about artifact) []advisories.Report {
	var out []advisories.Report
	for i := range m.sources {
		out = append(out, about.reportsIn(&m.sources[i])...)
	}
	return out
}

func (a artifact) reportsIn(source *advisories.Source) (out []advisories.Report) {
	for _, r := range source.Reports {
		if slices.ContainsFunc(r.Digests, func(digest string) bool { return slices.Contains(a.digests, digest) }) {
			out = append(out, r)
		}
	}
	return out
}
