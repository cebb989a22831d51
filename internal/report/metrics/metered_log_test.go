package metrics

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
)

type logWithHistory struct{ driver.Log }

func (logWithHistory) SinceEarlierRounds(term uint64) time.Duration { return time.Duration(term) }

// TestMeteredLogKeepsRoundHistory checks that the wrapper does not hide the optional interface from the driver.
func TestMeteredLogKeepsRoundHistory(t *testing.T) {
	for log, want := range map[driver.Log]time.Duration{logWithHistory{}: 7, nil: 0} {
		if h, ok := driver.Log(MeteredLog{Log: log}).(driver.RoundHistory); !ok || h.SinceEarlierRounds(7) != want {
			t.Errorf("the wrapper of %T does not report %v", log, want)
		}
	}
}

type logWithAnswers struct{ driver.Log }

func (logWithAnswers) AnsweredInTerm(uint64) []ids.Node { return []ids.Node{"b"} }
func (logWithAnswers) OnFirstAnswer(f func())           { f() }

// TestMeteredLogKeepsAnswerHistory is like TestMeteredLogKeepsRoundHistory for driver.AnswerHistory.
func TestMeteredLogKeepsAnswerHistory(t *testing.T) {
	var h driver.AnswerHistory = MeteredLog{Log: logWithAnswers{}}
	called := false
	h.OnFirstAnswer(func() { called = true })
	if got := h.AnsweredInTerm(7); len(got) != 1 || !called {
		t.Errorf("got the answers %v and called = %t, want [b] and true", got, called)
	}
}
