package notice

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeCertificate describes that a certificate was issued, or why it was not.
func (w *writer) describeCertificate() {
	now, ok := newObject(w, state.Certificates)
	if !ok {
		return
	}
	before := core.HostCertificate{}
	if b := oldObject[core.HostCertificate](w); b != nil {
		before = *b
	}
	switch {
	case now.Value > before.Value:
		w.add(core.TopicSecret, notable, core.Notice{}, "%s has a certificate from %s, valid until %s",
			now.Host, now.Issuer, now.Until.Format(time.DateOnly))
	case now.Failure != "" && now.Failure != before.Failure && now.Value == 0:
		w.add(core.TopicSecret, warning, core.Notice{}, "no certificate for %s yet: %s", now.Host, now.Failure)
	case now.Failure != "" && now.Failure != before.Failure:
		w.add(core.TopicSecret, warning, core.Notice{}, "the certificate for %s cannot be renewed, and is valid until %s: %s",
			now.Host, now.Until.Format(time.DateOnly), now.Failure)
	}
}
