package cli

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/headline"
)

func TestRiskyAdviceHasItsWarning(t *testing.T) {
	for _, e := range reason.All() {
		remedy := genericRemedy(e)
		why := control.ReasonText{}.WithRemedy(remedy)
		if got, want := why.Remedy().String(), upperPlaceholders(e.Action); got != want {
			t.Errorf("%s: got %q, want %q", e.Code, got, want)
		}
		_, risky := remedy.Split()
		for _, text := range []string{renderCode(e), headline.Advice(why.Remedy())} {
			if len(risky) > 0 && !strings.Contains(text, headline.LastResort+risky[0].Text) {
				t.Errorf("%s: no warning in %q", e.Code, text)
			}
		}
	}
}
