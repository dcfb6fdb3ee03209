package filter

import (
	"github.com/instarhq/instar/sdk"
)

func announceClient(f *sdk.Filters) step {
	return func(p *Passage) *Answer {
		p.ProxyProtocol = f.ProxyProtocol
		return nil
	}
}
