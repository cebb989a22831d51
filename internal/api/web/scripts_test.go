package web

import (
	"io/fs"
	"os"
	"regexp"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

// alarmingPhrases matches phrases that would make a reader think that a healthy cluster has failed.
var alarmingPhrases = regexp.MustCompile(`(?i)\bprove[ns]?\b|\bdead\b|\bdeath\b|\bdies\b|\bcondemn`)

// forEachScriptLiteral calls f for each string literal in the scripts of the web UI and of its Cockpit page.
func forEachScriptLiteral(t *testing.T, f func(file, literal string)) {
	t.Helper()
	token := regexp.MustCompile(`"((?:[^"\\\n]|\\.)*)"|// .*`)
	for _, pattern := range []string{"page/*.js", "page/cockpit/*.js"} {
		list, err := fs.Glob(os.DirFS("."), pattern)
		if err != nil || len(list) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		for _, file := range list {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range token.FindAllSubmatch(source, -1) {
				f(file, string(m[1]))
			}
		}
	}
}

// TestScriptsAvoidAlarmingPhrases checks the string literals of the page's scripts, without a browser.
// TestHealthyPage checks a rendered page.
func TestScriptsAvoidAlarmingPhrases(t *testing.T) {
	forEachScriptLiteral(t, func(file, literal string) {
		if literal != "dead" && alarmingPhrases.MatchString(literal) { // "dead" is the API's value for the state of a link.
			t.Errorf("%s contains %q", file, literal)
		}
	})
}

// TestScriptsUseKnownReasonCodes checks that the scripts contain no misspelled reason code, which would make
// the page silently misjudge a state.
func TestScriptsUseKnownReasonCodes(t *testing.T) {
	known := map[string]bool{}
	for _, e := range reason.All() {
		known[string(e.Code)] = true
	}
	code := regexp.MustCompile(`^[A-Z][A-Z_]+$`)
	forEachScriptLiteral(t, func(file, literal string) {
		if code.MatchString(literal) && !known[literal] {
			t.Errorf("%s uses the unknown reason code %s", file, literal)
		}
	})
}
