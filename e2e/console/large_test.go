package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// One machine cannot run 10,000 instances, so the lists of this cluster are copies of a real service and a real
// instance.
func (s *stage) testLargeCluster(t *testing.T) {
	status, err := s.api.Status(t.Context())
	check(t, err)
	shop, err := s.api.Service(t.Context(), "shop", 0)
	check(t, err)
	running, err := s.api.Instances(t.Context(), client.List{})
	check(t, err)
	status.Services = slices.Repeat([]core.ServiceView{shop}, 1000)
	for i := range status.Services {
		name, rollout := fmt.Sprintf("service-%03d", i), *shop.Rollout
		rollout.Rollout.Service = name
		status.Services[i].Service.Name, status.Services[i].Rollout = name, &rollout
	}
	instances := slices.Repeat(running.Items[:1], 10_000)
	for i := range instances {
		instances[i].Instance.ID = fmt.Sprintf("instance-%04d", i)
	}

	p := s.open(t, s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		switch r.URL.Path {
		case "/v1/status":
			_ = json.NewEncoder(w).Encode(status)
		case "/v1/instances":
			first, _ := strconv.Atoi(r.URL.Query().Get("cursor"))
			page := core.Page[core.InstanceView]{Items: instances[first : first+1000]}
			if first+1000 < len(instances) {
				page.Next = strconv.Itoa(first + 1000)
			}
			_ = json.NewEncoder(w).Encode(page)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	for _, view := range []struct{ address, middle, last string }{
		{"?view=table", "service-500", "service-999"}, {"instances", "instance-5000", "instance-9999"},
	} {
		p.visit(view.address)
		p.await(`window.list = document.querySelector('.table.long')`)
		t.Logf("up to %s: a frame of scrolling takes %s", view.last, p.measureScrolling())
		p.eval(`list.scrollTop = list.scrollHeight / 2`)
		p.see(view.middle)
		p.eval(`list.scrollTop = list.scrollHeight`)
		p.see(view.last)
		p.await(`list.querySelectorAll('tr').length < 100`)
		p.checkAccessibility()
		p.fill("q", view.middle)
		p.see(view.middle)
	}
}

// measureScrolling scrolls the list, and returns the CPU time of the page's main thread for each frame.
func (p *tab) measureScrolling() time.Duration {
	const frames = 60
	_, err := chromedp.Call(p.ctx, performance.Enable, performance.EnableParams{})
	check(p.t, err)
	used := func() time.Duration {
		result, err := chromedp.Call(p.ctx, performance.GetMetrics, cdp.Empty{})
		check(p.t, err)
		i := slices.IndexFunc(result.Metrics, func(m *performance.Metric) bool { return m.Name == "ThreadTime" })
		return time.Duration(result.Metrics[i].Value * float64(time.Second))
	}
	before := used()
	p.eval(`(async () => {
		list.scrollIntoView();
		for (let frame = 0; frame < %d; frame++, list.scrollTop += 50) await new Promise(requestAnimationFrame);
	})()`, frames)
	return (used() - before) / frames
}
