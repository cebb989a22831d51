package plan_test

import (
	"context"
	"flag"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/alerts"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status"
)

var printHeadlines = flag.Bool("headlines", false, "print the headlines and conditions of every scenario, to compare two versions")

// scenarioLeader is a leader that has quorum, as package status sees it.
type scenarioLeader struct {
	*clustertest.Cluster
	view core.View
}

func (l scenarioLeader) Known() (state.State, time.Time)         { return l.view.State, time.Time{} }
func (l scenarioLeader) View(context.Context) (core.View, error) { return l.view, nil }

type idleRaft struct{ status.Voters }

func (idleRaft) StoreStall() time.Duration      { return 0 }
func (idleRaft) Followers() []raftnode.Follower { return nil }

// presentStatus returns the view and the status of a leader with the given state and facts.
func presentStatus(s state.State, f plan.Facts) (core.View, control.Status) {
	v := core.View{Leading: true, Leader: f.Self, State: s, Facts: f, Plan: plan.Decide(s, f)}
	v.Servers = slices.Repeat([]core.Server{{Name: f.Self, Voter: true}}, 3)
	leader, calls := scenarioLeader{&clustertest.Cluster{Name: f.Self}, v}, cluster.CallMux{}
	out := status.New(status.Options{
		Source:     leader,
		Raft:       idleRaft{},
		Agents:     func() string { return "" },
		Drilled:    func() int64 { return 0 },
		Keys:       func(state.State) []plan.Condition { return nil },
		Conditions: &status.Conditions{},
		Reports:    status.NewReports(status.ReportsOptions{Cluster: leader}, calls),
		Leaderless: &status.Leaderless{},
		Log:        events.NewEventLog(1),
	}, calls).Render(v)
	headline.AddToStatus(&out)
	return v, out
}

func printStatus(pos string, s control.Status) {
	fmt.Printf("== %s: %s\n", pos, s.State)
	for _, h := range s.Headlines {
		fmt.Printf("headline %s %v %v\n  text: %s\n  action: %s\n  risky: %s\n", h.Act, h.Groups, h.Codes, h.Sentence(), h.Action, h.Risky)
	}
	for _, c := range s.Brief.Conditions {
		if !c.Told {
			fmt.Printf("also %s: %s -> %s\n", c.Code, c.Text, c.Action)
		}
	}
	fmt.Printf("survives %s\n", s.Brief.Survives)
}

// checkPresentation checks what operators are shown for one step of a scenario. In particular, replacing every sentence
// of the catalogue with a meaningless token must not change any decision about it.
func checkPresentation(t *testing.T, pos string, s state.State, f plan.Facts) {
	synctest.Test(t, func(t *testing.T) {
		v, shown := presentStatus(s, f)
		if *printHeadlines {
			printStatus(pos, shown)
		}
		checkHeadlines(t, pos, shown)
		checkPages(t, pos, v, shown)
		want := presentationDecisions(v, shown)
		defer reason.RewordForTest(meaninglessToken)()
		if d := cmp.Diff(want, presentationDecisions(presentStatus(s, f))); d != "" {
			t.Errorf("%s: decisions depend on the wording of the catalogue (-original +reworded):\n%s", pos, d)
		}
	})
}

var placeholders = regexp.MustCompile(`\{\w+\}`)

// meaninglessToken replaces the words and the punctuation of a template, and keeps its arguments.
func meaninglessToken(template string) string {
	return strings.Join(append([]string{fmt.Sprintf("t%x", crc32.ChecksumIEEE([]byte(template)))}, placeholders.FindAllString(template, -1)...), " ")
}

// presentationDecisions lists everything about a status that is not wording.
func presentationDecisions(v core.View, s control.Status) []string {
	out := []string{s.State}
	for _, h := range s.Headlines {
		harmless, risky := h.Remedy.Split()
		out = append(out, fmt.Sprintln("headline", h.Act, h.Node, h.Groups, h.Codes, h.QuorumAtRisk, h.DeadlineMS, len(harmless), len(risky)))
	}
	for _, c := range s.Brief.Conditions {
		_, risky := c.Problem.Remedy.Split()
		out = append(out, fmt.Sprintln("condition", c.Code, c.Subject, c.Severity, c.Told, len(risky)))
	}
	for _, g := range s.Groups {
		out = append(out, fmt.Sprintln("group", g.Name, g.Service.State, g.Service.Outage, g.Service.Code))
	}
	return append(out, alertDecisions(v, s)...)
}

// alertDecisions lists everything that is not wording about the alerts that a status causes if it lasts for an hour and then ends.
func alertDecisions(v core.View, s control.Status) (out []string) {
	for _, m := range composeAlerts(v, s) {
		out = append(out, fmt.Sprintln("alert", m.Severity, m.Thread, m.Well, strings.Count(m.Body(), headline.LastResort), strings.Count(m.Body(), "\n\n")))
		for _, i := range m.ItemStatuses() {
			harmless, risky := i.Parts.Remedy.Split()
			out = append(out, fmt.Sprintln("item", i.Key, i.Kind, i.Code, i.Severity, i.Parts.Act, i.Parts.DeadlineMS, i.Parts.QuorumAtRisk, len(harmless), len(risky)))
		}
	}
	return out
}

func composeAlerts(v core.View, s control.Status) (out []compose.Notification) {
	v.State.Format, v.State.Config.Alerts = state.Format, []state.AlertTarget{{ID: "ann", Mail: &state.AlertMail{}}}
	var composer compose.Composer
	for _, minute := range []time.Duration{0, 1, 59, 60, 61} {
		if minute > 60 {
			s = control.Status{}
		}
		snap := alerts.NewSnapshot(v, s, nil, v.State.Index)
		snap.Now = minute * time.Minute
		if cmd, ok := composer.NextAlert(&v.State, snap); ok {
			next, _ := state.Apply(v.State, v.State.Index+1, state.Entry{At: 1, Cmd: cmd})
			v.State = next
			composer.MarkCommitted(cmd)
			out = append(out, compose.NewNotification(&next, &next.Alerts.Messages[len(next.Alerts.Messages)-1], &next.Config.Alerts[0], v.Leader, "id"))
		}
	}
	return out
}

// checkPages checks that exactly the groups that have an outage are paged.
func checkPages(t *testing.T, pos string, v core.View, s control.Status) {
	paged := map[string]bool{}
	for _, m := range composeAlerts(v, s) {
		for _, i := range m.ItemStatuses() {
			if compose.IsPage(i.AlertItem) {
				paged[string(i.Groups[0])] = true
			}
		}
	}
	for _, g := range s.Groups {
		if paged[g.Name] != g.Service.Outage {
			t.Errorf("%s: the service of %s is %+v, and the paged groups are %v", pos, g.Name, g.Service, paged)
		}
	}
}

// checkHeadlines checks the rules that hold for the headlines of every status.
func checkHeadlines(t *testing.T, pos string, s control.Status) {
	for _, h := range s.Headlines {
		if (h.Act == control.ActWait) != (h.DeadlineMS > 0) {
			t.Errorf("%s: %q has urgency %s and a deadline of %d ms", pos, h.Text, h.Act, h.DeadlineMS)
		}
		if risky := dangerousCommand.FindString(h.Action); risky != "" {
			t.Errorf("%s: %q is offered as harmless", pos, risky)
		}
	}
	for _, g := range s.Groups {
		isNamed := slices.ContainsFunc(s.Headlines, func(h control.Headline) bool { return slices.Contains(h.Groups, g.Name) })
		if g.Service.Evidence == "" || g.Service.Outage && (!isNamed || !s.HasServiceOutage() || s.State == control.StateOK) {
			t.Errorf("%s: the service of %s is %+v, the state is %s, and the headlines are %+v", pos, g.Name, g.Service, s.State, s.Headlines)
		}
	}
}

// dangerousCommand matches the commands and settings that can destroy data.
var dangerousCommand = regexp.MustCompile(`picket (fence confirm|group accept-loss|witness overrule|postgresql (recover|reinit)) |` +
	`set 'single_node: accepted'|(^|; )set 'identity: trusted'|--accept-loss($|; )`)
