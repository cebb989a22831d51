package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

func (r *runner) status() *cobra.Command {
	var asJSON, watch, check bool
	var every time.Duration
	c := &cobra.Command{
		Use:     "status [--json] [--watch] [--check]",
		GroupID: "look",
		Short:   "Show the cluster: what is wrong, what to do, every node, every group",
		Long: `Shows the cluster as this node sees it: first the services that are down or in danger,
why, and what to do; then the most damaging condition, every node and every group,
each with its reason. Every value has an age: "as of" and "heard" say how old what you
see is. More on a [CODE]: picket explain CODE.

Exit codes: 0 fine, 1 degraded, 3 no daemon or no quorum; with --check 5 where a
service that should run is down, or does not answer its check.`,
		Args: exactly(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			if watch {
				return r.watch(cmd.Context(), asJSON, every)
			}
			s, err := r.showStatus(cmd.Context(), asJSON, 0)
			if err != nil {
				return err
			}
			if check && s.State != control.StateNoQuorum && s.Unserved() {
				return exitWith(control.ExitDown)
			}
			return statusExit(s)
		}),
	}
	jsonFlag(c, &asJSON)
	c.Flags().BoolVar(&check, "check", false, "exit with 5 where a service that should run is down, or does not answer")
	c.Flags().BoolVar(&watch, "watch", false, "show it again and again until interrupted")
	c.Flags().DurationVar(&every, "every", time.Second, "`TIME` between two looks with --watch, at least 100ms")
	return c
}

func (r *runner) showStatus(ctx context.Context, asJSON bool, rows int) (control.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s, err := r.askStatus(ctx)
	if err != nil {
		return s, err
	}
	return s, r.print(asJSON, s, clipRows(renderStatus(s, r.now()), rows))
}

// slowStatus is how long a daemon may take for its status before the person who waits is told.
const slowStatus = 5 * time.Second

// askStatus goes on waiting after it has said that the daemon is slow: on a machine that swaps the answer still comes.
func (r *runner) askStatus(ctx context.Context) (s control.Status, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s, err = r.client().Status(ctx)
	}()
	select {
	case <-done:
	case <-time.After(slowStatus):
		r.say("picket: the daemon of this node has not answered for %v, and may hang; still waiting\n"+
			"  -> run picket status on another node; here: systemctl status picket", slowStatus)
		<-done
	}
	return s, err
}

// clipRows cuts text to a screen of so many rows (0: no limit) and says how much is missing. Two rows stay free for the
// cursor.
func clipRows(text string, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows < 4 || len(lines) <= rows-2 {
		return text
	}
	n := rows - 3
	return strings.Join(lines[:n], "\n") + "\n" + faint(fmt.Sprintf("%d more lines: picket status", len(lines)-n))
}

func statusExit(s control.Status) error {
	switch s.State {
	case control.StateOK:
		return nil
	case control.StateNoQuorum:
		return exitWith(control.ExitUnavailable)
	}
	return exitWith(control.ExitDegraded)
}

// watch shows status until ctx ends, also while no daemon answers.
func (r *runner) watch(ctx context.Context, asJSON bool, every time.Duration) error {
	tick := time.NewTicker(max(every, 100*time.Millisecond))
	defer tick.Stop()
	for {
		if !asJSON && r.screen() {
			r.answer("\x1b[H\x1b[2J\x1b[3J")
		}
		if _, err := r.showStatus(ctx, asJSON, rowsOf(r.out)); err != nil && ctx.Err() == nil {
			r.say("picket: %s", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !asJSON {
			r.answer("\n")
		}
	}
}

// maxAlso is how many conditions are listed below the first.
const maxAlso = 8

// maxBehind is how many entries of the log a node may lack before it is shown: a few are always on their way.
const maxBehind = 16

// maxTroubles is how many troubles stand on top.
const maxTroubles = 4

// renderTroubles says which services are down or in danger, why, and what to do.
func renderTroubles(b *strings.Builder, list []control.Trouble) {
	for i, t := range list {
		if i == maxTroubles {
			fmt.Fprintf(b, "%d more: picket status --json\n", len(list)-maxTroubles)
			break
		}
		grade := warning
		if t.State == control.TroubleDown {
			grade = critical
		}
		b.WriteString(grade(strings.Join(wrap(plain(t.Text), width), "\n")) + "\n")
		if t.Action != "" {
			b.WriteString("-> " + strings.Join(wrap(plain(t.Action), width-3), "\n   ") + "\n")
		}
	}
	if len(list) > 0 {
		b.WriteString("\n")
	}
}

// renderStatus shows a status: services in trouble first, then state, status and action, as zpool(8) does, then the
// tables.
func renderStatus(s control.Status, now time.Time) string {
	var b strings.Builder
	if s.Brief == nil { // the leader is older, and gives the full lists only
		s.Brief = &control.Brief{Troubles: s.Troubles, Conditions: s.Conditions}
		if s.Survives != nil {
			s.Brief.Survives = s.Survives.Text
		}
	}
	renderShadowed(&b, s.Shadow)
	renderTroubles(&b, s.Brief.Troubles)
	labelled(&b, "cluster", fmt.Sprintf("%s, quorum %d/%d, leader %s, term %d, index %d, revision %d", orDash(s.Cluster),
		s.Quorum.Reachable, s.Quorum.Voters, orDash(s.Leader), s.Term, s.Index, s.Revision))
	labelled(&b, "seen", sourceLine(s.Node, s.Source, s.AgeMS, s.AsOf, now))
	labelled(&b, "state", stateWord(s))
	renderConditions(&b, s.Brief.Conditions, s.State, now)
	if s.Brief.Survives != "" {
		labelled(&b, "survives", plain(s.Brief.Survives))
	}
	if u := s.Upgrade; u != nil {
		labelled(&b, "upgrade", plain(u.Text+"; "+u.Action))
	}
	for i, h := range s.Lately {
		if i == maxLately {
			labelled(&b, "", fmt.Sprintf("%d more: picket status --json, picket events", len(s.Lately)-maxLately))
			break
		}
		labelled(&b, map[bool]string{true: "lately"}[i == 0], pastEvent(h, now))
	}
	if s.State == control.StateOK { // while something is wrong these would only distract
		if t := untested(s.Nodes); t != "" && !s.Shadow {
			labelled(&b, "untested", t)
		}
		if s.Agents != "" {
			labelled(&b, "agents", plain(s.Agents))
		}
	}
	if len(s.Nodes) > 0 {
		b.WriteString("\n")
		renderNodes(&b, s, now)
	}
	if len(s.Groups) > 0 {
		b.WriteString("\n")
		renderGroups(&b, s)
	}
	return b.String()
}

// renderShadowed says first that nothing of what follows is done.
func renderShadowed(b *strings.Builder, is bool) {
	if is {
		labelled(b, "SHADOW",
			"this cluster decides and touches nothing: what follows is what picket would have done; what really runs: picket shadow")
		b.WriteString("\n")
	}
}

// untested names the fence devices that were never seen to cut the power: a note, and no fault.
func untested(nodes []control.NodeStatus) string {
	var of []string
	for _, n := range nodes {
		if slices.ContainsFunc(n.Fence, func(f control.FenceStatus) bool { return f.Untested }) {
			of = append(of, plain(n.Name))
		}
	}
	if len(of) == 0 {
		return ""
	}
	return "fence devices of " + strings.Join(of, ", ") + ": picket fence drill NODE"
}

// maxLately is how many past events are listed.
const maxLately = 5

// pastEvent says what happened to a service, how long ago, and how long it was not served.
func pastEvent(h control.Happening, now time.Time) string {
	when := sinceAt(h.Time, now) + " ago"
	if h.DownMS > 0 {
		when += ", down for " + ageMS(h.DownMS)
	}
	if h.Count > 1 {
		when += fmt.Sprintf(", %d times within a day", h.Count)
	}
	return plain(h.Text) + faint(" ("+when+")")
}

func stateWord(s control.Status) string {
	switch s.State {
	case control.StateOK:
		return well("OK")
	case control.StateNoQuorum:
		return critical("NO QUORUM")
	}
	return warning(strings.ToUpper(orDash(s.State)))
}

func renderConditions(b *strings.Builder, list []control.Condition, state string, now time.Time) {
	line := func(c control.Condition) string {
		t := plain(c.Text) + " " + code(c.Code)
		switch c.Severity {
		case "critical":
			t = critical(t)
		case "warning":
			t = warning(t)
		}
		if !c.Since.IsZero() {
			t += faint(" for " + sinceAt(c.Since, now))
		}
		return t
	}
	if len(list) == 0 {
		if state == control.StateOK {
			labelled(b, "status", reason.New(reason.AllWell).Text()+" "+code(string(reason.AllWell)))
		}
		return
	}
	first, also := list[0], list[1:]
	labelled(b, "status", line(first))
	if first.Action != "" {
		labelled(b, "action", plain(first.Action))
	}
	for i, c := range also {
		if i == maxAlso {
			labelled(b, "also", fmt.Sprintf("%d more conditions: picket status --json", len(also)-maxAlso))
			break
		}
		labelled(b, "also", line(c))
		if c.Action != "" {
			labelled(b, "", "-> "+plain(c.Action))
		}
	}
}

func renderNodes(b *strings.Builder, s control.Status, now time.Time) {
	var rows [][]string
	for _, n := range s.Nodes {
		state := orDash(n.State)
		switch n.State {
		case "lost", "fencing", "fenced":
			state = critical(strings.ToUpper(state))
		case "online":
			state = well(state)
		}
		if n.Mode != "" && n.Mode != "active" {
			state += ", " + warning(plain(n.Mode))
		}
		if !n.Voter {
			state += ", no vote"
		}
		below := ""
		if n.Behind != nil && *n.Behind > maxBehind && (n.State == "online" || n.State == "joining") {
			below = fmt.Sprintf("%d behind", *n.Behind)
		}
		heard := faint(ageMS(n.AgeMS))
		if n.Name == s.Node {
			heard = "here"
		}
		if n.Source == control.SourceStale && s.Source != control.SourceStale {
			heard += warning(" STALE")
		}
		devices := deviceCells(n)
		rows = append(rows, []string{orDash(n.Name), orDash(n.Role), state, linkCell(n), heard,
			faint(sinceAt(n.Since, now)), devices[0]})
		if below != "" && len(devices) == 1 {
			devices = append(devices, "")
		}
		for _, d := range devices[1:] {
			rows = append(rows, []string{"", "", below, "", "", "", d})
			below = ""
		}
	}
	table(b, []string{"node", "role", "state", "links", "heard", "since", "fence device"}, rows)
}

// linkCell counts the links that are up.
func linkCell(n control.NodeStatus) string {
	if len(n.Links) == 0 {
		return "-"
	}
	up := 0
	for _, l := range n.Links {
		if l.State == "up" {
			up++
		}
	}
	out := fmt.Sprintf("%d/%d", up, len(n.Links))
	if n.Ping != nil {
		out += fmt.Sprintf(", ping %d/%d", n.Ping.Reachable, n.Ping.Total)
	}
	return out
}

// deviceCells has a line for each device: its state and the age of its check. What is wrong with it is a
// condition of its own.
func deviceCells(n control.NodeStatus) []string {
	if n.Role == "witness" && len(n.Fence) == 0 {
		return []string{"not needed"}
	}
	if len(n.Fence) == 0 && n.Watchdog == nil {
		return []string{warning("NONE")}
	}
	var out []string
	for _, f := range n.Fence {
		t := plain(f.Device) + " " + deviceState(f)
		if f.AgeMS >= 0 && !f.Checked.IsZero() {
			t += faint(" " + ageMS(f.AgeMS))
		}
		out = append(out, t)
	}
	if w := n.Watchdog; w != nil {
		out = append(out, watchdogCell(*w))
	}
	return out
}

// deviceState is what the newest check of a fence device came to.
func deviceState(f control.FenceStatus) string {
	if f.State == "ok" {
		return well("ok")
	}
	return warning(strings.ToUpper(plain(f.State)))
}

// watchdogCell says whether a watchdog counts as proof; the reason is in the conditions.
func watchdogCell(w control.WatchdogStatus) string {
	if !w.Admissible {
		return "watchdog " + warning("NO PROOF")
	}
	return fmt.Sprintf("watchdog %s, bound %.1fs", well("ok"), w.BoundS)
}

// namedInTroubles reports whether the troubles on top already say why a group does not run.
func namedInTroubles(list []control.Trouble, g control.GroupStatus) bool {
	return slices.ContainsFunc(list[:min(len(list), maxTroubles)], func(t control.Trouble) bool {
		return t.State == control.TroubleDown && slices.Contains(t.Groups, g.Name)
	})
}

// groupOrder sorts groups: those that need attention first.
func groupOrder(g control.GroupStatus) int {
	switch g.State {
	case "held", "failed":
		return 0
	case "running", "stopped":
		return 2
	}
	return 1
}

func renderGroups(b *strings.Builder, s control.Status) {
	var rows [][]string
	groups := slices.Clone(s.Groups)
	slices.SortStableFunc(groups, func(a, b control.GroupStatus) int { return groupOrder(a) - groupOrder(b) })
	for _, g := range groups {
		state := groupState(g.State)
		why := plain(g.Reason.Text)
		if reason.Explain(reason.Code(g.Reason.Code)).Severity != reason.Info {
			why += " " + code(g.Reason.Code)
		}
		if namedInTroubles(s.Brief.Troubles, g) {
			why = "see above"
		}
		if g.Proof != "" {
			why += "; proof: " + plain(g.Proof)
		}
		for _, r := range g.Resources {
			if r.State == "failed" && why != "see above" {
				why += "; " + plain(r.ID) + " " + critical("FAILED") + " " + plain(r.Text)
			}
		}
		if g.Source == control.SourceStale {
			why += warning(" (STALE " + ageMS(g.AgeMS) + ")")
		}
		rows = append(rows, []string{orDash(g.Name), orDash(g.Wanted), state, orDash(g.Owner), strings.TrimSpace(why)})
	}
	table(b, []string{"group", "wanted", "state", "node", "why"}, rows)
}

// groupState is the state of a group; the ones that need somebody are in capitals.
func groupState(state string) string {
	switch s := orDash(state); state {
	case "held", "failed":
		return critical(strings.ToUpper(s))
	case "running":
		return well(s)
	default:
		return s
	}
}

// sourceLine says who tells this and how old it is.
func sourceLine(node, source string, ms int64, asOf, now time.Time) string {
	s := "as of " + sinceAt(asOf, now) + " ago"
	if asOf.IsZero() {
		s = "of unknown age"
	}
	s = faint(s)
	if node != "" {
		s = "by " + plain(node) + ", " + s
	}
	switch source {
	case control.SourceLeader:
		s += ", from the leader"
	case control.SourceLog:
		s += ", from its own log" + leaderHeard(ms)
	case control.SourceStale:
		s += warning(", STALE: last known" + leaderHeard(ms))
	}
	return s
}

// leaderHeard says how long ago the leader was heard; below zero: there is none.
func leaderHeard(ms int64) string {
	if ms < 0 {
		return " (no leader)"
	}
	return " (leader heard " + ageMS(ms) + " ago)"
}
