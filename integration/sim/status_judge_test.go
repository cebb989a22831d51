package sim

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status"
)

const (
	// outageBound is how long a group may be down before status must say so. A switchover may take 3 s unreported.
	outageBound = 4 * time.Second
	// downtimeError is how far a reported bound of an outage may be from the truth.
	downtimeError = time.Second
	// judgeInterval is the longest time between two checks. The judge also checks after every step that changes the world.
	judgeInterval = 500 * time.Millisecond
)

// statusJudge renders status and why on every responsive node, and compares them with the ground truth and with each
// other. It must run in a synctest bubble, whose clock it keeps equal to the world's.
type statusJudge struct {
	// worldMu orders the simulation before the background goroutines that run while it sleeps, because a timer does not
	// synchronize memory. Each of them begins by asking for the leader.
	worldMu sync.Mutex

	w     *World
	truth *groundTruth
	nodes map[*process]*statusNode
	epoch time.Time // The wall clock at virtual time 0.

	traceLen         int // The length of the trace at the last step.
	recorded, judged time.Duration
	pending          bool            // The world has changed since the last check.
	reportedRules    map[string]bool // Each rule is reported once.
	claims           map[string]bool // The cache of mentionsClaim.

	// disturbances lists the times of the faults and commands of a lasting world.
	disturbances *[]time.Duration

	violations []string
	// seen counts the codes that were shown and the statements that were checked.
	seen map[string]int
}

func newStatusJudge(w *World) *statusJudge {
	j := &statusJudge{w: w, truth: newGroundTruth(), nodes: map[*process]*statusNode{}, epoch: time.Now(),
		reportedRules: map[string]bool{}, claims: map[string]bool{}, seen: map[string]int{}}
	for _, m := range w.machines {
		w.wallOffsets[m.name] = time.Duration(j.epoch.UnixNano())
	}
	w.observer = j
	return j
}

// close ends the goroutines of the nodes.
func (j *statusJudge) close() {
	for _, n := range j.nodes {
		n.stop()
	}
}

// hearingBound is how long a statement about a node may lag behind the network.
func (j *statusJudge) hearingBound() time.Duration {
	t := j.w.timing()
	return t.Dead + t.Renew + 3*t.Interval
}

func (j *statusJudge) node(p *process) *statusNode {
	if j.nodes[p] == nil {
		j.nodes[p] = newStatusNode(p, &j.worldMu, func(p *process) *statusNode { return j.nodes[p] })
	}
	return j.nodes[p]
}

func (j *statusJudge) journaled(p *process, line core.Journal) {
	if line.Kind == "link" {
		return
	}
	n, ev := j.node(p), status.EventOf(line)
	ev.Time = j.epoch.Add(j.w.now)
	if proposed := time.UnixMilli(line.Proposed); line.Proposed != 0 && ev.Time.Sub(proposed) > downtimeError/2 {
		ev.Time, n.completeSince = proposed, j.w.now
	}
	n.events.Append(ev)
}

func (j *statusJudge) stepped() {
	w := j.w
	changed := len(w.trace) != j.traceLen
	if changed || w.now-j.recorded >= inspectInterval {
		j.truth.record(w)
		j.traceLen, j.recorded = len(w.trace), w.now
	}
	j.pending = j.pending || changed
	if len(w.q) > 0 && w.q[0].at == w.now || !j.pending && w.now-j.judged < judgeInterval {
		return // A request cannot arrive between two events of the same instant.
	}
	j.truth.record(w)
	j.pending, j.judged = false, w.now
	for p, n := range j.nodes {
		if p.dead {
			n.stop()
			delete(j.nodes, p)
		}
	}
	j.worldMu.Lock()
	until := j.epoch.Add(w.now)
	j.worldMu.Unlock()
	time.Sleep(time.Until(until))
	synctest.Wait()
	var live []*statusNode
	for _, m := range w.machines {
		if m.proc.isResponsive() {
			live = append(live, j.node(m.proc))
		}
	}
	for _, n := range live {
		j.check(n)
	}
}

// statusAnswer is the status that one node gave.
type statusAnswer struct {
	*statusJudge
	control.Status
	asked *statusNode
	// author is the process whose observations the answer shows: the leader if it answered, and otherwise the asked one.
	author *process
}

func (j *statusJudge) check(n *statusNode) {
	s, err := n.status.Status(context.Background())
	a := &statusAnswer{statusJudge: j, Status: s, asked: n, author: n.p}
	if err != nil {
		a.violationf("answer", "status fails: %v", err)
		return
	}
	if s.Source != control.SourceLog && s.Leader != "" {
		a.author = j.w.machine(ids.Node(s.Leader)).proc
	}
	for _, c := range s.Conditions {
		j.seen[c.Code]++
	}
	a.checkQuorum()
	a.checkGroups()
	a.checkServices()
	a.checkNodes()
	a.checkSentences()
	a.checkDowntime()
	if a.author == n.p { // A follower only relays the rest.
		a.checkWhy()
		a.checkAdvice()
	}
}

// violationf records a violation of the named rule, unless one has been recorded already.
func (a *statusAnswer) violationf(rule, format string, args ...any) {
	if a.reportedRules[rule] {
		return
	}
	a.reportedRules[rule] = true
	var headlines []string
	for _, h := range a.Headlines {
		headlines = append(headlines, h.Sentence())
	}
	a.violations = append(a.violations, fmt.Sprintf("FALSE STATUS (%s) on %s at %.1fs: %s; state %s, headlines %q",
		rule, a.asked.Self(), a.w.now.Seconds(), fmt.Sprintf(format, args...), a.State, headlines))
}

// observedFor returns how long the author has been able to observe a fact that is currently true. It excludes
// time before the author's last pause or election, and before the end of any packet loss.
func (a *statusAnswer) observedFor(t *timeline) time.Duration {
	p, now := a.author, a.w.now
	age := min(t.age(now), now-p.runningSince, a.truth.responsive.get(p.m.name).age(now), a.truth.lossless.age(now))
	if p.raft.role == leaderRole {
		age = min(age, now-p.raft.leaderSince)
	}
	if a.isRecentlyDisturbed() {
		return 0
	}
	return age
}

// isRecentlyDisturbed reports whether the status of a lasting world may not have caught up with its latest fault or command.
func (j *statusJudge) isRecentlyDisturbed() bool {
	return j.disturbances != nil && j.w.now-slices.Max(*j.disturbances) < outageBound
}

func (a *statusAnswer) checkQuorum() {
	q := a.Quorum
	if q.OK != (2*q.Reachable > q.Voters) || q.OK == (a.State == control.StateNoQuorum) {
		a.violationf("quorum", "the quorum is %+v", q)
	}
	if a.State == control.StateOK && a.Source != control.SourceLeader {
		a.violationf("unconfirmed", "no leader has confirmed this answer, whose source is %q", a.Source)
	}
	isOutdated := a.author.m.diskFaults.writeTime > 0 // A simulated leader handles its followers' responses only after its write.
	if len(a.w.machines) > 2 && q.OK && q.Voters > 1 && !isOutdated && a.observedFor(a.truth.isolated.get(a.author.m.name)) > a.hearingBound() &&
		!slices.ContainsFunc(a.w.machines, func(m *machine) bool {
			return m != a.author.m && a.observedFor(a.truth.inaudible.get(direction{m.name, a.author.m.name})) <= a.hearingBound()
		}) {
		a.violationf("quorum", "it reaches nobody, and the quorum is %+v", q)
	}
}

// trouble returns the trouble of a group, or a zero value.
func (a *statusAnswer) trouble(group string) control.Trouble {
	for _, t := range a.Troubles {
		if slices.Contains(t.Groups, group) {
			return t
		}
	}
	return control.Trouble{}
}

func (a *statusAnswer) group(name string) control.GroupStatus {
	for _, g := range a.Groups {
		if g.Name == name {
			return g
		}
	}
	return control.GroupStatus{}
}

func (a *statusAnswer) checkGroups() {
	if a.Source != control.SourceLeader {
		return // The answer is marked as unconfirmed.
	}
	now := a.w.now
	for _, g := range a.Groups {
		name, t := ids.Group(g.Name), a.trouble(g.Name)
		outage, admitted := a.truth.down.get(name), t.State == control.TroubleDown || t.State == control.TroubleUnknown
		admitted = admitted || g.Reason.Code == string(reason.WaitsForInitial) && g.Service.State == control.NotServed // No failure is known yet.
		down := min(outage.age(now), now-a.truth.unwanted.get(name).lastBefore(now).to)
		// An owner that has just returned needs a moment to report what happened while it was away.
		link := a.truth.audible.get(direction{ids.Node(g.Owner), a.author.m.name})
		learned := a.observedFor(outage) > a.hearingBound() && (!link.open || link.age(now) > a.hearingBound())
		learned = learned && a.author.m.isReachable() && a.w.hasQuorum() // These worlds have no ping nodes.
		if waits := a.truth.incomplete.get(name); waits.open {           // The primary gives its standbys some time first.
			learned = learned && waits.age(now) > standbyTimeout+outageBound
		} else if waits.during(now-standbyTimeout-outageBound, now) {
			learned = false
		}
		if owner := a.w.machine(ids.Node(g.Owner)); owner != nil && owner.isSick() { // The leader waits for its first renewal.
			learned = learned && a.observedFor(outage) > a.w.timing().Lease+a.hearingBound()
		}
		if g.Wanted == "started" && g.State != "unmanaged" && !admitted && down > outageBound && learned {
			a.violationf("served", "%s has been down for %v, and is shown as %s (%s)", name, down, g.State, g.Reason.Code)
		}
		if t.State != control.TroubleDown {
			continue
		}
		a.seen["down"]++
		if reported := time.Duration(t.ForMS) * time.Millisecond; a.observedFor(outage) >= down && reported > 0 && reported < down-outageBound && g.State != "unmanaged" &&
			a.isMeasurable(name, now-down, now) && (a.disturbances == nil || now-a.author.raft.leaderSince > down+a.w.timing().Lease) {
			a.violationf("down for", "%s has been down for %v, and status says %v (%s)", name, down, reported, t.Code)
		}
		if !a.truth.doubtful.get(name).during(now-outageBound, now) && a.truth.lossless.age(now) > outageBound && !a.isRecentlyDisturbed() {
			a.violationf("down", "%s is served, and is called down (%s)", name, t.Code)
		}
	}
}

// isAudible reports whether the author has received every heartbeat of a node for long enough to know it.
// A daemon that is shutting down does not count.
func (a *statusAnswer) isAudible(node string) bool {
	if p := a.w.machine(ids.Node(node)).proc; p == nil || p.terminating {
		return false
	}
	if ids.Node(node) == a.author.m.name {
		return true
	}
	return a.observedFor(a.truth.audible.get(direction{ids.Node(node), a.author.m.name})) > a.hearingBound()
}

func (a *statusAnswer) checkNodes() {
	for _, n := range a.Nodes {
		name := ids.Node(n.Name)
		if silent := a.observedFor(a.truth.isolated.get(name)); n.State == "online" && name != a.author.m.name && silent > a.hearingBound() {
			a.violationf("online", "%s has been unreachable for %v, and is shown as online", name, silent)
		}
		if name == a.asked.Self() {
			continue
		}
		own := statusAnswer{statusJudge: a.statusJudge, author: a.asked.p}
		up := slices.ContainsFunc(n.Links, func(l control.LinkStatus) bool { return l.State == "up" })
		dead := len(n.Links) > 0 && !slices.ContainsFunc(n.Links, func(l control.LinkStatus) bool { return l.State != "dead" })
		if up && own.observedFor(a.truth.inaudible.get(direction{name, a.asked.Self()})) > a.hearingBound() || dead && own.isAudible(n.Name) {
			a.violationf("links", "the links to %s are shown as %+v", name, n.Links)
		}
	}
	for _, c := range a.Conditions {
		if c.Code == string(reason.FenceContradicted) && a.w.machine(ids.Node(c.Subject)).bmc.lieMode == "" &&
			a.truth.isolated.get(ids.Node(c.Subject)).open {
			a.violationf("contradicted", "%s is off, and its fence device is said to be wrong", c.Subject)
		}
	}
}

// These patterns match present-tense claims in messages. The submatches are a node, a group, or a group
// followed by a node.
var (
	claimsSilent = regexp.MustCompile(`(node\d) (?:does not answer(?: on|$)|is unreachable|is not reachable|was fenced and has not rejoined|` +
		`has not sent a heartbeat)|no heartbeats (?:are arriving|arrive) from (node\d)|` +
		`picket is not running on (node\d)|start picket on (node\d)`)
	claimsRunsOn  = regexp.MustCompile(`\b((?:db|web|mail|ftp)(?:-new)?) (?:failed and |is now |is )?(?:runs|running) on (node\d)`)
	claimsRunning = regexp.MustCompile(`\b((?:db|web|mail|ftp)(?:-new)?) (?:is|are) running again`)
)

// TestJudgeRecognizesClaims checks that the judge's patterns still match the messages in the reason catalogue,
// which may be reworded.
func TestJudgeRecognizesClaims(t *testing.T) {
	for _, code := range []reason.Code{reason.LostSilent, reason.LostDaemon, reason.VoterDown, reason.NodeFenced} {
		r := reason.New(code, "node", "node1")
		for _, text := range []string{r.Text(), r.Brief("node1")} {
			if !claimsSilent.MatchString(text) {
				t.Errorf("%s: %q is not recognized as a claim that the node is unreachable", code, text)
			}
		}
	}
	if text := reason.New(reason.GroupRuns, "group", "web", "node", "node1").Text(); !claimsRunsOn.MatchString(text) {
		t.Errorf("%q is not recognized as a claim about the group's location", text)
	}
}

// sentences returns all prose of the answer that is about the present, or might be taken to be.
func (a *statusAnswer) sentences() (list []string) {
	for _, h := range a.Headlines {
		list = append(list, h.Sentence(), h.Action)
	}
	for _, t := range a.Troubles {
		list = append(list, t.Text)
	}
	for _, c := range a.Conditions {
		list = append(list, c.Text)
	}
	for _, h := range a.Lately {
		list = append(list, h.Text)
	}
	return list
}

func (a *statusAnswer) checkSentences() {
	for _, text := range a.sentences() {
		if !a.mentionsClaim(text) {
			continue
		}
		for _, m := range claimsSilent.FindAllStringSubmatch(text, -1) {
			node := strings.Join(m[1:], "")
			claim := strings.Replace(m[0], node, "NODE", 1)
			a.seen["unreachable"]++
			a.seen[claim]++
			if a.isAudible(node) {
				a.violationf(claim, "the heartbeats of %s arrive, and status says %q", node, text)
			}
		}
		for _, m := range claimsRunsOn.FindAllStringSubmatch(text, -1) {
			a.seen["location"]++
			if g := a.group(m[1]); g.Owner != m[2] {
				a.violationf("location", "the table has %s on %q, and the text says %q", g.Name, g.Owner, text)
			}
		}
		for _, m := range claimsRunning.FindAllStringSubmatch(text, -1) {
			a.seen["running again"]++
			if g := a.group(m[1]); g.State != "running" && g.State != "unmanaged" {
				a.violationf("running", "the table has %s as %s, and the text says %q", g.Name, g.State, text)
			}
		}
	}
}

// mentionsClaim reports whether any of the patterns matches a text. The result is cached, because most texts repeat.
func (j *statusJudge) mentionsClaim(text string) bool {
	found, ok := j.claims[text]
	if !ok {
		found = claimsSilent.MatchString(text) || claimsRunsOn.MatchString(text) || claimsRunning.MatchString(text)
		j.claims[text] = found
	}
	return found
}

// isMeasurable reports whether picket can know the length of an outage. In a lasting world it cannot if the group has never been served
// under its name, if it has been running without its standbys or a new resource, or if it has several causes or the configuration has changed since.
func (j *statusJudge) isMeasurable(name ids.Group, from, to time.Duration) bool {
	return j.disturbances == nil || j.truth.reachable.get(name).during(from-time.Second, from) && !j.truth.incomplete.get(name).during(from, to) &&
		len(slices.DeleteFunc(slices.Clone(*j.disturbances), func(at time.Duration) bool { return at < from-j.w.timing().Lease })) <= 1
}

// checkDowntime compares each outage that has ended with the time during which clients had no service.
func (a *statusAnswer) checkDowntime() {
	n := a.asked
	if snapshot := n.p.m.disk.snapIndex; snapshot > n.applied {
		n.completeSince = a.w.now
	}
	n.applied = n.State().Index
	list, upto := n.status.Recoveries(n.judged)
	n.judged = max(n.judged, upto)
	for _, r := range list {
		name, end := ids.Group(r.Group), r.Time.Sub(a.epoch)
		actual := a.truth.down.get(name).lastBefore(end)
		if actual.from < n.completeSince || a.truth.unwanted.get(name).during(actual.from, end) || !a.isMeasurable(name, actual.from, end) {
			continue
		}
		if g := a.w.ledger.head.Group(name); a.disturbances != nil && g != nil && g.Epoch != 0 && !a.w.machine(g.Owner.Node).isReachable() {
			continue // The new owner is cut off from the clients, which only a client check could show.
		}
		a.seen["downtime"]++
		least, most := time.Duration(r.DownMS)*time.Millisecond, time.Duration(r.MostMS)*time.Millisecond
		tooShort := most >= 0 && max(least, most) < actual.to-actual.from-downtimeError
		tooLong := least > downtimeError && !a.truth.doubtful.get(name).during(end-least-downtimeError, end-least+downtimeError)
		if tooShort || tooLong {
			a.violationf("downtime", "%s was down for %v, and %q reports %v to %v", name, actual.to-actual.from, r.Text, least, most)
		}
	}
}

// checkWhy compares the explanation of every group and node with the status.
func (a *statusAnswer) checkWhy() {
	if a.Source != control.SourceLeader {
		return
	}
	why := func(subject string) control.Explanation {
		e, err := a.asked.status.Why(context.Background(), subject)
		if err != nil {
			a.violationf("why", "why %s fails: %v", subject, err)
		}
		return e
	}
	for _, g := range a.Groups {
		e, trouble := why(g.Name), control.Trouble{}
		if e.Trouble != nil {
			trouble = *e.Trouble
		}
		if e.Code != g.Reason.Code || e.Service.State != g.Service.State || trouble.State != a.trouble(g.Name).State || !strings.Contains(e.Verdict, " is "+g.State) ||
			g.Owner != "" && !strings.Contains(e.Verdict, " on "+g.Owner) {
			a.violationf("why", "status has %s %s on %q (%s), and why says %q (%s)", g.Name, g.State, g.Owner, g.Reason.Code, e.Verdict, e.Code)
		}
	}
	for _, n := range a.Nodes {
		e := why(n.Name)
		if !strings.HasPrefix(e.Verdict, headline.DescribeNodeState(n.Name, n.State)) {
			a.violationf("why", "status has %s %s, and why says %q", n.Name, n.State, e.Verdict)
		}
		if a.mentionsClaim(e.Verdict+e.Action) && claimsSilent.MatchString(e.Verdict+e.Action) && a.isAudible(n.Name) {
			a.violationf("why unreachable", "the heartbeats of %s arrive, and why says %q and %q", n.Name, e.Verdict, e.Action)
		}
		for _, l := range e.Lines {
			heard := strings.Contains(l.Text, " receives heartbeats")
			if heard && a.observedFor(a.truth.inaudible.get(direction{ids.Node(n.Name), a.author.m.name})) > a.hearingBound() {
				a.violationf("why heard", "no heartbeat of %s arrives, and why says %q", n.Name, l.Text)
			}
		}
	}
}
