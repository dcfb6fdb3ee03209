package filter

import (
	"strconv"

	"github.com/instarhq/instar/sdk"
)

func showMaintenance(f *sdk.Filters) step {
	page := (&Answer{Status: 503, Fields: pageHeaders.apply(nil), Body: f.MaintenancePage()}).With("Retry-After", "60")
	return func(p *Passage) *Answer {
		if !f.Maintenance {
			return nil
		}
		revision, _ := strconv.Atoi(string(p.Request.Preview))
		if revision > 0 { // a smoke check; it gets 404 unless that revision has a preview
			return nil
		}
		return page
	}
}
