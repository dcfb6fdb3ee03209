package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// One machine cannot run 10,000 instances, so the lists of this cluster are copies of a real service and a real instance.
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
	for _, view := range []struct{ address, middle, last string }{{"", "service-500", "service-999"}, {"instances", "instance-5000", "instance-9999"}} {
		p.visit(view.address)
		p.await(`window.list = document.querySelector('.table.long')`)
		t.Logf("up to %s: the median frame takes %s ms while scrolling", view.last, p.eval(`(async () => {
			const times = [];
			list.scrollIntoView();
			for (; times.length <= 60; list.scrollTop += 100) times.push(await new Promise(requestAnimationFrame));
			return times.slice(1).map((time, i) => time - times[i]).sort((a, b) => a - b)[30].toFixed(1);
		})()`))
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
