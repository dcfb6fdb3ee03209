package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// mapFacts reads the map as a user does, without what it shows of silent nodes: "db n2 r1", "db n3 data".
const mapFacts = `[...document.querySelectorAll('.map td:not(.silent) :is(.instance, .data)')].flatMap((chip) => {
	const cell = chip.closest('td');
	const name = (head) => head.querySelector('button').innerText;
	const [, count = 1, what = 'data'] = /^(?:(\d+) × )?(r\d+)/.exec(chip.innerText) ?? [];
	const node = name(cell.closest('table').rows[0].cells[cell.cellIndex]);
	return Array(Number(count)).fill([name(cell.parentElement), node, what].join(' '));
}).sort().join(', ')`

// programsOn returns the service and revision of each program that runs in a node's directory, by process id.
func programsOn(n *node.Node) map[int][2]string {
	found := map[int][2]string{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		// A process may end meanwhile.
		cwd, _ := os.Readlink(dir + "/cwd")
		name, _ := os.ReadFile(dir + "/comm")
		if !strings.HasPrefix(cwd, n.DataDir()+"/") || !slices.Contains([]string{"shop\n", "sleep\n"}, string(name)) {
			continue
		}

		environ, _ := os.ReadFile(dir + "/environ")
		value := func(variable string) string {
			_, rest, _ := strings.Cut(string(environ), variable+"=")
			return strings.Split(rest, "\x00")[0]
		}
		pid, _ := strconv.Atoi(filepath.Base(dir))
		found[pid] = [2]string{value("INSTAR_SERVICE"), value("INSTAR_REVISION")}
	}
	return found
}

// awaitAgreement waits until the map has exactly the processes of the living nodes, and the files of writeRows.
func (c *cluster) awaitAgreement(p *tab) {
	p.t.Helper()
	var shown, exists string
	if !eventually(func() bool {
		var facts []string
		for i, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			for _, program := range programsOn(n) {
				facts = append(facts, fmt.Sprintf("%s %s r%s", program[0], c.Names[i], program[1]))
			}

			services, _ := output(n.DataDir(), "sh", "-c", "find volumes -name rows 2>/dev/null | cut -d/ -f2 | sort -u")
			for name := range strings.FieldsSeq(services) {
				facts = append(facts, name+" "+c.Names[i]+" data")
			}
		}

		slices.Sort(facts)
		shown, exists = p.eval(mapFacts), strings.Join(facts, ", ")
		return shown == exists && shown != ""
	}) {
		p.t.Errorf("the map shows\n%s\nbut the nodes have\n%s", shown, exists)
	}
}

func TestMap(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	c := startCluster(t, node.ClusterOptions{Voters: 3, Member: `node_grace = "15s"`})

	c.instar(t, "node", "drain", "n1")
	c.instar(t, "node", "drain", "n3")
	c.applyShop(t, "orders", "volume \"data\" {\npath = \"data\"\ncopies = 2\ncopy_every = \"2s\"\n}")
	c.instar(t, "node", "drain", "-undo", "n1")
	c.instar(t, "node", "drain", "-undo", "n3")

	shop := service{Name: "shop", Version: "1", Count: 4, Port: freePort(t)}
	checkout := service{Name: "checkout", Version: "1", Count: 3, Port: shop.Port, Env: "ORDERS = service.orders.address"}
	ensemble := strings.Replace(fmt.Sprintf(ensembleService, 1), "allow_together = true", "", 1)
	elected := filepath.Join(c.dir, "elected")
	ensemble = strings.Replace(ensemble, "= pg-2", "= $(cat "+elected+")", 1)
	check(t, os.WriteFile(elected, []byte("pg-2"), 0o644))
	c.instar(t, "apply", "-yes", shop.file(t), checkout.file(t), declare(t, ensemble))
	for _, name := range []string{"orders", "pg-1", "pg-2", "pg-3"} {
		c.writeRows(t, name, "first")
	}

	b := startBrowser(t)
	p := b.open(t, c.console(0)+"#token="+c.admin)
	p.see("no backup has the data of")
	c.initBackups(t)
	c.instar(t, "backup", "create")
	p.see("Nothing needs your attention")
	p.saveToGallery()
	c.awaitAgreement(p)
	p.see("pg-2 healthy r1 primary", "Memory", "Disk")

	p.eval(`document.querySelector('[aria-label="Select orders"]').focus()`)
	p.do(chromedp.KeyEvent(kb.Enter))
	p.see("Is called by checkout", "checkout healthy calls orders")
	p.await(`document.querySelector('.wire.is-caller').parentElement.innerText.startsWith('checkout')`)
	p.saveToGallery()
	p.checkLayouts()
	p.do(chromedp.KeyEvent(kb.Enter))
	p.seeNo("calls orders")

	startLoad(t, shop, 20)
	shop.Version, shop.Rollout = "2", "strategy = \"canary\"\nstep {\nweight = 25\npause = \"1h\"\n}"
	c.apply(t, shop, "-detach")
	p.see("25% to r2")
	c.awaitAgreement(p)
	p.screenshot("overview", "light")
	c.instar(t, "rollout", "abort", "shop")
	p.seeNo("to r2")

	t.Run("limited token", func(t *testing.T) {
		token, err := c.api.CreateToken(t.Context(), client.Write{},
			client.NewToken{Name: "wall", Role: core.AccessViewer, Services: []string{"orders"}, LimitReads: true})
		check(t, err)

		p := b.open(t, c.console(0)+"#token="+token.Text)
		p.click("Select orders")
		p.see("Your token sees only these services", "volume data", "The calls of orders")
		p.await(`!/shop|checkout|pg-/.test(` + pageText + `)`)
		p.click("Select n2")
		p.see("Only the roles admin and auditor")
	})

	p.click("Select n2")
	p.see("orders healthy would pause", "checkout healthy would miss orders", "shop healthy would go on", "orders: up to")
	p.checkLayouts()
	p.screenshot("loss", "dark")
	p.see("n2 if lost")
	c.checkOtherWords(t, b, p, "?node=n2")
	p.click("Select n2")

	check(t, c.Nodes[1].Kill())
	for pid := range programsOn(c.Nodes[1]) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
	}
	for _, program := range programsOn(c.Nodes[0]) {
		if strings.HasPrefix(program[0], "pg-") {
			check(t, os.WriteFile(elected, []byte(program[0]), 0o644))
			p.see(program[0] + " healthy r1 primary")
		}
	}
	p.see("n2 down", "orders down", "shop healthy", "Customers may get errors from checkout", "checkout calls orders",
		"Recover orders")
	p.seeNo("Customers miss") // orders has no route
	c.checkOtherWords(t, b, p, "")
	c.awaitAgreement(p)
	p.screenshot("incident", "light")
	p.checkLayouts()

	// The other pages agree with the map, and none needs a terminal.
	contradiction := regexp.MustCompile(
		`orders has no current|data unprotected|healthy \S+ r1 n2|n2 down voter \S+ \d|` +
			`instar (status|logs|volume show|cluster remove)`)
	for _, view := range []string{"nodes", "nodes/n2", "instances", "volumes", "services/orders", "services/shop", ""} {
		p.visit(view)
		p.saveToGallery()
		if text := p.eval(pageText); contradiction.MatchString(text) {
			t.Errorf("the view %q says %q:\n%s", view, contradiction.FindString(text), text)
		}
	}

	p.click("Recover orders")
	p.confirmOff("Fail over")
	p.see("orders healthy")
	c.awaitAgreement(p)
}

func (s *stage) testWarmInstances(t *testing.T) {
	route := fmt.Sprintf(`route "wiki" { listen = "127.0.0.1:%d" }`, freePort(t))
	s.applyShop(t, "wiki", route+"\nenv = { V = 1 }")
	s.applyShop(t, "wiki", route+"\nenv = { V = 2 }")

	p := s.openView(t, "")
	p.see("wiki healthy 1 violation r1 warm r2")
	p.visit("services/wiki")
	p.see("1 of 1, and 1 warm", "warm for a rollback")
	p.await(`document.querySelector('.heading').innerText.includes('Roll back')`)
	p.checkLayouts()

	p.change("Roll back")
	s.awaitScreen(t, []string{"wait", "wiki"}, "revision 1")
	p.seeNo("Roll back")
	s.instar(t, "service", "delete", "wiki", "-yes")
}

// largeAnswers returns the lists of a cluster with 9 nodes and 100 services, by path. They are copies of real objects.
func (s *stage) largeAnswers(t *testing.T) map[string]any {
	status, err := s.api.Status(t.Context())
	check(t, err)
	shop, err := s.api.Service(t.Context(), "shop", 0)
	check(t, err)
	running, err := s.api.Instances(t.Context(), client.List{Service: "shop"})
	check(t, err)

	var nodes core.Page[core.NodeView]
	for i := range 9 {
		nodes.Items = append(nodes.Items, core.NodeView{Name: fmt.Sprint("rack-", i)})
	}

	var instances core.Page[core.InstanceView]
	status.Services = nil
	for i := range 100 {
		shop.Service.Name = fmt.Sprintf("service-%03d", i)
		status.Services = append(status.Services, shop)
		for j := range 3 {
			one := running.Items[0]
			one.Instance.Service, one.Instance.Node = shop.Service.Name, nodes.Items[(i+4*j)%9].Name
			instances.Items = append(instances.Items, one)
		}
	}

	status.Services[77].Healthy, status.Services[99].Service.Name = 0, "<img src=x>"
	status.Addresses = []core.AddressView{{Address: core.Address{IP: "192.0.2.9/24"}, Holders: []string{"rack-4"}}}
	return map[string]any{"/v1/status": status, "/v1/cluster/nodes": nodes, "/v1/instances": instances}
}

func (s *stage) testLargeMap(t *testing.T) {
	open := func(answers map[string]any) (p *tab, requests []string) {
		var asked sync.Map
		p = s.open(t, s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			if strings.HasPrefix(r.URL.Path, "/v1/") && r.URL.Path != "/v1/watch" {
				asked.Store(r.URL.String(), true)
			}
			if answer, is := answers[r.URL.Path]; is {
				_ = json.NewEncoder(w).Encode(answer)
			} else {
				node.ServeHTTP(w, r)
			}
		}))
		p.await(`document.querySelector('.map .instance')`)

		for address := range asked.Range {
			requests = append(requests, address.(string))
		}
		slices.Sort(requests)
		return p, requests
	}

	_, few := open(nil)
	p, many := open(s.largeAnswers(t))
	if !slices.Equal(few, many) {
		t.Errorf("a small cluster needs the requests\n%v\nand a large one\n%v", few, many)
	}

	p.see("rack-4 ready holds 192.0.2.9", "rack-8 ready service-077 down", "<img src=x> healthy")
	p.await(`(window.map = document.querySelector('.map')).querySelectorAll('tbody tr').length === 100`)
	p.saveToGallery()
	p.await(`map.scrollWidth <= map.clientWidth && !map.querySelector('img')`)
	p.fill("q", "service-05")
	p.see("10 of 100 services are shown")
	p.checkLayouts()
}
