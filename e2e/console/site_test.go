package console

import (
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// TestSite reads the site of the manual from local files, in a browser that reaches no other host.
func TestSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("../../packaging/site/build", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b := startBrowser(t)

	for query, page := range map[string]string{
		"canary": "services/deployments", "restore": "data/backups", "firewall": "operation/hosts",
		"point in time": "data/postgres-recovery",
	} {
		p := b.open(t, "file://"+dir+"/index.html?q="+url.QueryEscape(query))
		p.await(`document.querySelector('.md-search-result__item')`)
		found := p.eval(`[...document.querySelectorAll('.md-search-result__item > a:first-child')].slice(0, 3)`)
		t.Log(query, strings.ReplaceAll(found, "file://"+dir, " "))
		if !strings.Contains(found, page) {
			t.Errorf("%s is not among the first three pages for %q", page, query)
		}
	}

	p := b.open(t, "file://"+dir+"/operation/patching.html")
	p.emulate(phone, "dark")
	p.await(`document.querySelector('article ol li pre')`) // a block of code stays in its step
	p.await(`document.documentElement.scrollWidth <= innerWidth`)
	p.await(`!document.querySelector('[src^=http], link[href^=http]')`)
}
