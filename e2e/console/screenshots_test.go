package console

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

var images = flag.String("images", "", "the `folder` for the screenshots; default: none are saved")

var gallery = flag.String("gallery", "", "the `folder` for a screenshot of each view that a test checks")

// measuredCanary has wide limits, because the machine of a test is busy.
const measuredCanary = `strategy = "canary"
analysis {
  requests = 20
  latency  = "100%"
  cpu      = "100%"
}
step {
  weight = 10
  pause  = "15s"
}
step {
  weight = 25
  pause  = "manual"
}
step {
  weight = 50
  pause  = "10m"
}`

// TestScreenshots makes the pictures of the docs. It also tests the views that need measurements of real load.
func TestScreenshots(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 3})
	port := freePort(t)
	shop := service{Name: "shop", Version: "4.0", Count: 3, Port: port, Env: `SHOP_LATER = "20ms"`}
	search := service{Name: "search", Version: "2.7", Port: port, Scale: scaleBlock}
	checkout := service{Name: "checkout", Version: "1.8", Count: 2, Port: port}
	c.instar(t, "policy", "apply", "-yes", "testdata/policies.hcl")
	c.instar(t, "apply", "-yes", "-reason", "open the shop",
		shop.file(t), search.file(t), checkout.file(t), service{Name: "mailer", Version: "1.0", Count: 1}.file(t))
	c.instar(t, "checkpoint", "create", "before-the-sale")
	startLoad(t, shop, 80)
	startLoad(t, search, 25)
	startLoad(t, checkout, 10)
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)

	shop.Version = "4.1"
	c.apply(t, shop)
	shop.Version, shop.Rollout = "4.2", measuredCanary
	c.apply(t, shop, "-detach")
	p.visit("scaling/search")
	p.see("Load, in instances")
	startLoad(t, search, 45)
	checkout.Version = "1.9"
	c.apply(t, checkout)

	p.visit("rollouts/shop/3")
	p.await(`document.querySelector('.comparison .limit')`) // on a busy machine, the verdict may be a failure
	if *images != "" {
		p.see("25% to r3", "measuring")
	}

	p.visit("time")
	p.click("before-the-sale")
	p.see("changed service checkout")
	p.screenshot("time-machine", "dark")

	checkpoint, err := c.api.Checkpoint(t.Context())
	check(t, err)
	p.visit(fmt.Sprint("audit/", c.records(t, "service.apply")[0].Seq))
	p.fill("checkpoint", checkpoint.Note)
	p.fill("keys", checkpoint.Keys[0])
	p.click("Verify")
	p.see("Verified in this browser")
	p.screenshot("audit", "light")

	p.visit("scaling/search")
	p.see("2 → ")
	p.fill("target.requests", "14")
	p.click("Simulate")
	p.see("Simulated", "Instance hours")
	p.screenshot("scaling", "dark")

	p.visit("rollouts/shop/3")
	p.screenshot("rollout", "light")

	p.visit("services/shop")
	p.await(`document.querySelectorAll('.plot').length === 4`)
	p.screenshot("service", "light")
}

func (p *tab) screenshot(name, theme string) {
	p.t.Helper()
	p.emulate(desktop, theme)
	p.eval(`document.activeElement.blur(), scrollTo(0, 0)`)
	p.checkAccessibility()
	if *images == "" {
		return
	}
	p.emulate(desktop, theme, chromedp.EmulateScale(1.5))
	captured, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	check(p.t, err)
	// With a palette, the file has a third of the size.
	reduce := exec.Command("pngquant",
		"--nofs", "--speed=1", "--force", "--output", filepath.Join(*images, name+".png"), "-")
	reduce.Stdin = bytes.NewReader(captured)
	if out, err := reduce.CombinedOutput(); err != nil {
		p.t.Fatalf("pngquant (Debian: apt-get install pngquant): %v\n%s", err, out)
	}
}

// checkLayouts checks the view on a phone, where no table may be cut off, and on a desktop.
func (p *tab) checkLayouts() {
	p.t.Helper()
	p.emulate(phone, "dark")
	p.await(`[...document.querySelectorAll('.table, dialog')].every((box) => box.scrollWidth <= box.clientWidth)`)
	p.checkAccessibility()
	p.saveToGallery()
	p.emulate(desktop, "light")
	p.checkAccessibility()
	p.saveToGallery()
}

func (p *tab) saveToGallery() {
	p.t.Helper()
	if *gallery == "" {
		return
	}
	name := p.t.Name() + p.eval(`[location.hash, document.querySelector('dialog [type=submit]')?.textContent, innerWidth]`)
	name = regexp.MustCompile(`\W+`).ReplaceAllString(name, "-")
	captured, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
	check(p.t, err)
	check(p.t, os.WriteFile(filepath.Join(*gallery, name+".png"), captured, 0o600))
}
