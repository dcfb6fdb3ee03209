package filter

import (
	"github.com/instarhq/instar/sdk"
)

func usePages(f *sdk.Filters) step {
	pages := map[int]string{502: f.Pages.BadGateway, 503: f.Pages.Unavailable}
	return func(p *Passage) *Answer {
		p.pages = pages
		return nil
	}
}
