package doctor

import (
	"slices"
	"testing"
)

// TestRoutedLinksAreReported checks that doctor names what is unavailable without a shared segment, and a link that leads
// nowhere.
func TestRoutedLinksAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		change         func(*Facts)
		check, subject string
		want           Level
	}{
		"one segment":     {func(*Facts) {}, "segment", "", OK},
		"behind a router": {func(f *Facts) { f.Daemon.Paths[2].PeerAddr = "192.168.63.13" }, "segment", "", Skipped},
		"a tunnel":        {func(f *Facts) { f.Links[1].NoARP = true }, "segment", "eth1", Skipped},
		"an unused link": {func(f *Facts) {
			f.Daemon.Paths = slices.Delete(f.Daemon.Paths, 1, 2)
		}, "link-beats", "eth1", Warn},
		"an unused link with strict rp_filter": {func(f *Facts) {
			f.Daemon.Paths, f.Links[1].RPFilter = slices.Delete(f.Daemon.Paths, 1, 2), 1
		}, "rp-filter", "eth1", Skipped},
	} {
		f := healthyFacts()
		c.change(&f)
		got := slices.DeleteFunc(EvaluateFacts(f), func(x Finding) bool { return x.Check != c.check })
		if len(got) != 1 || got[0].Subject != c.subject || got[0].Level != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
