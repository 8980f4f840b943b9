package advice

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/kit/idptest"
)

func listSignOnRows() []row {
	newRow := func(way, finds, advises string, cause func(*idptest.State)) row {
		return row{kind: finding.SignOn, way: way, hasProvider: true, runReal: func(h *host) {
			var healthy idptest.State
			h.provider.Change(func(s *idptest.State) { healthy = *s; cause(s) })
			a := h.find()
			a.expectWords(finds)
			a.do(advises, func() { h.provider.Change(func(s *idptest.State) { *s = healthy }) })
		}}
	}
	return []row{
		newRow("down", "cannot be used", "Check the provider", func(s *idptest.State) { s.IsDown = true }),
		newRow("issuer", "calls itself", "Set oidc.issuer", func(s *idptest.State) { s.Issuer += "/" }),
		newRow("redirect", "/console/sso/callback", "register that redirect address", func(s *idptest.State) { s.RefusesRedirects = true }),
		newRow("clock", "differ by", "NTP", func(s *idptest.State) { s.ClockOffset = -2 * time.Minute }),
	}
}
