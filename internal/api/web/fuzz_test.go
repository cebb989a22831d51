package web

import (
	"net/netip"
	"testing"
	"time"
)

// FuzzToken checks that no input is accepted as a token, or as half of a session or pass, unless it was signed
// for that purpose.
func FuzzToken(f *testing.F) {
	keys := Keys(func() []Key { return []Key{{ID: 1, Secret: testSecret}} })
	end := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	token := keys.NewToken(end)
	cookie, half, _, _ := keys.newSession(token, netip.Addr{}, end.AddDate(-1, 0, 0))
	for _, s := range []string{"", token, cookie, half, token[1:], "===="} {
		f.Add(s)
	}
	signed := map[string]string{purposeLogin: token, purposeCookie: cookie, purposePage: half}
	login, _ := keys.verifySession(cookie, half, end.AddDate(-1, 0, 0))
	signed[passSigningPurpose(purposeCookie, netip.Addr{})], signed[passSigningPurpose(purposePage, netip.Addr{})] = keys.newFailoverPass(login, netip.Addr{})
	f.Fuzz(func(t *testing.T, s string) {
		for purpose, good := range signed {
			c, ok := keys.verify(purpose, s, end.AddDate(-1, 0, 0))
			if want, _ := keys.verify(purpose, good, end.AddDate(-1, 0, 0)); ok && c != want {
				t.Errorf("forged value %q was accepted as a %s", s, purpose)
			}
		}
	})
}
