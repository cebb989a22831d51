package check

import (
	"fmt"
	"sort"
	"strings"
	"time"
)

// Options configures Run. The zero value selects the defaults.
type Options struct {
	// Require lists the streams that must not be empty. An empty required stream fails the check as not
	// observed. If Require is nil, the ARP, writer, lock and power streams are required.
	Require []Stream
	// LockGrace is how long a lock may be contended while the agent on the previous active node notices that
	// the VIP has been removed. The default is MaxGap. Overlapping presence intervals get no such grace period.
	LockGrace time.Duration
	// MaxGap is the longest allowed gap in the records of a running observer. The default is 1 s.
	MaxGap time.Duration
	// Since suppresses the reports of gaps that ended before this harness time, because an earlier check has
	// already reported them. Records from before it still count for everything else.
	Since int64
	// TimelineMargin is how far the timeline of a violation extends on each side of it. The default is 1 s.
	TimelineMargin time.Duration
}

func (o Options) withDefaults() Options {
	if o.Require == nil {
		o.Require = []Stream{StreamARP, StreamWriter, StreamLock, StreamPower}
	}
	if o.MaxGap == 0 {
		o.MaxGap = time.Second
	}
	if o.LockGrace == 0 {
		o.LockGrace = o.MaxGap
	}
	if o.TimelineMargin == 0 {
		o.TimelineMargin = time.Second
	}
	return o
}

// Rules that a Violation can name.
const (
	// RuleTwoOwners means that the agents saw a VIP on two nodes, or on two boots of a node, at the same time.
	RuleTwoOwners = "two-owners"
	// RuleTwoMACs means that two hosts replied to one neighbour probe.
	RuleTwoMACs = "two-macs"
	// RuleOldMAC means that a former owner replied to a neighbour probe after its successor had, without
	// reacquiring the VIP.
	RuleOldMAC = "old-mac"
	// RuleDeadAnswers means that a node replied to a neighbour probe while the power record shows it as off.
	RuleDeadAnswers = "dead-answers"
	// RuleLock means that another node still held the lock of a VIP after Options.LockGrace.
	RuleLock = "lock"
)

// Violation is one breach of a rule.
type Violation struct {
	Rule string
	VIP  string
	// At is a harness time at which the rule was certainly broken.
	At   int64
	Text string
	// Timeline holds the records of all streams around At.
	Timeline []Record
}

// Report is the result of checking a history.
type Report struct {
	// MaxOwners is the largest number of simultaneous owners of any VIP.
	MaxOwners int
	// Observations is the number of samples that the result is based on: sightings of a VIP on a node,
	// neighbour probes that got a reply, and lock records.
	Observations int
	// Failovers is the number of times that a VIP moved to another node or to another boot of the same node.
	Failovers  int
	Counts     map[Stream]int
	Violations []Violation
	// NotObserved has one sentence for each gap in the observations.
	NotObserved []string
}

// OK reports whether there were no violations and the observations were complete.
func (r Report) OK() bool { return len(r.Violations) == 0 && len(r.NotObserved) == 0 }

// Run checks a history against all rules. It does not modify h.
func Run(h History, o Options) Report {
	o = o.withDefaults()
	h.Records = append([]Record(nil), h.Records...) // sort a copy
	h.sort()
	c := &checker{history: h, opt: o, report: Report{Counts: make(map[Stream]int)}}
	for _, r := range h.Records {
		c.report.Counts[r.Stream]++
	}
	c.buildPresences()
	c.checkOverlaps()
	c.checkARP()
	c.checkLockWaits()
	c.checkCompleteness()
	sort.SliceStable(c.report.Violations, func(i, j int) bool { return c.report.Violations[i].At < c.report.Violations[j].At })
	for i := range c.report.Violations {
		v := &c.report.Violations[i]
		v.Timeline = h.Window(v.At-int64(o.TimelineMargin), v.At+int64(o.TimelineMargin)).Records
	}
	return c.report
}

// presence is an uninterrupted period during which a VIP was on one boot of one node.
type presence struct {
	vip, node, boot string
	// from and to are the first and the last instant at which the VIP counts as present.
	from, to int64
	released bool
}

type checker struct {
	history    History
	opt        Options
	report     Report
	presences  []*presence // in order of acquisition
	acquiredAt map[string][]int64
}

func (c *checker) addViolation(rule, vip string, at int64, format string, args ...any) {
	c.report.Violations = append(c.report.Violations, Violation{Rule: rule, VIP: vip, At: at, Text: fmt.Sprintf(format, args...)})
}

// buildPresences derives the presence intervals from the agents' sightings. A sighting proves that the VIP was
// present at some instant between its From and its To, so a presence is certain from the first To until the
// last From. A presence without a release record is extended until the node went down or the history ends,
// because nothing shows that the VIP was removed earlier.
func (c *checker) buildPresences() {
	open := make(map[string]*presence)
	c.acquiredAt = make(map[string][]int64)
	last := make(map[string]string) // by VIP: the node and boot that had it last
	for _, r := range c.history.recordsOfStream(StreamWriter) {
		c.report.Observations++
		key := r.VIP + " " + r.Node + " " + r.Boot
		s := open[key]
		if s == nil {
			s = &presence{vip: r.VIP, node: r.Node, boot: r.Boot, from: r.To, to: r.To}
			open[key] = s
			c.presences = append(c.presences, s)
			c.acquiredAt[r.VIP+" "+r.Node] = append(c.acquiredAt[r.VIP+" "+r.Node], r.From)
			if inc := r.Node + " " + r.Boot; last[r.VIP] != inc {
				if last[r.VIP] != "" {
					c.report.Failovers++
				}
				last[r.VIP] = inc
			}
		}
		if r.From > s.to {
			if r.Kind == KindWrite && r.From-s.to > int64(c.opt.MaxGap) && r.From > c.opt.Since {
				c.addNotObserved("the agent on %s sent no records for %s while %s was on that node", r.Node, formatSeconds(r.From-s.to), r.VIP)
			}
			s.to = r.From
		}
		if r.Kind == KindRelease {
			s.released = true
			delete(open, key)
		}
	}
	for _, s := range c.presences {
		if !s.released {
			s.to = c.presenceEnd(s)
		}
	}
}

// presenceEnd returns the end of a presence that has no release record. That is the time at which its boot of
// the node went down, or else the end of the history.
func (c *checker) presenceEnd(s *presence) int64 {
	latest := s.to
	for _, r := range c.history.Records {
		latest = max(latest, r.T)
		dead := r.Stream == StreamPower && r.Node == s.node && (r.Kind == KindOff || r.Kind == KindReset || r.Kind == KindHalt)
		if dead && r.T >= s.to && (r.Boot == "" || r.Boot == s.boot) {
			return r.T
		}
	}
	return latest
}

// checkOverlaps reports overlapping presences of the same VIP and updates Report.MaxOwners.
func (c *checker) checkOverlaps() {
	byVIP := make(map[string][]*presence)
	var vips []string
	for _, s := range c.presences {
		if byVIP[s.vip] == nil {
			vips = append(vips, s.vip)
		}
		byVIP[s.vip] = append(byVIP[s.vip], s)
	}
	sort.Strings(vips)
	for _, vip := range vips {
		list := byVIP[vip]
		sort.SliceStable(list, func(i, j int) bool { return list[i].from < list[j].from })
		for i, s := range list {
			owners := 1
			for _, earlier := range list[:i] {
				if earlier.to <= s.from || (earlier.node == s.node && earlier.boot == s.boot) {
					continue
				}
				owners++
				c.addViolation(RuleTwoOwners, vip, s.from, "%s was on %s and on %s at the same time for %s",
					vip, earlier.node, s.node, formatSeconds(min(earlier.to, s.to)-s.from))
			}
			c.report.MaxOwners = max(c.report.MaxOwners, owners)
		}
	}
}

// checkARP checks the replies that the neighbour prober received.
func (c *checker) checkARP() {
	type seen struct {
		mac  string
		last int64
	}
	cur := make(map[string]seen)               // by VIP: the host that replied last
	former := make(map[string]map[string]bool) // by VIP: the hosts that replied before it
	prev := make(map[string]int64)
	power := c.buildPowerHistory()
	for _, r := range c.history.recordsOfStream(StreamARP) {
		if p := prev[r.VIP]; p != 0 && r.T-p > int64(c.opt.MaxGap) && r.T > c.opt.Since {
			c.addNotObserved("the ARP prober recorded nothing about %s for %s", r.VIP, formatSeconds(r.T-p))
		}
		prev[r.VIP] = r.T
		if len(r.MACs) > 0 {
			c.report.Observations++
			c.report.MaxOwners = max(c.report.MaxOwners, len(r.MACs))
		}
		if len(r.MACs) > 1 {
			c.addViolation(RuleTwoMACs, r.VIP, r.T, "%s: %s and %s answered one ARP probe", r.VIP, c.history.nodeForMAC(r.MACs[0]), c.history.nodeForMAC(r.MACs[1]))
		}
		for _, mac := range r.MACs {
			node := c.history.nodeForMAC(mac)
			if off := power.offSince(node, r.From); off != 0 {
				c.addViolation(RuleDeadAnswers, r.VIP, r.T, "%s: %s answered ARP %s after it was switched off", r.VIP, node, formatSeconds(r.From-off))
			}
			was := cur[r.VIP]
			if was.mac != "" && was.mac != mac {
				if former[r.VIP] == nil {
					former[r.VIP] = make(map[string]bool)
				}
				former[r.VIP][was.mac] = true
				if former[r.VIP][mac] && !c.acquiredAfter(r.VIP, node, was.last, r.T) {
					c.addViolation(RuleOldMAC, r.VIP, r.T, "%s: %s answered ARP again after %s had taken over, without reacquiring the address", r.VIP, node, c.history.nodeForMAC(was.mac))
				}
			}
			cur[r.VIP] = seen{mac, r.From} // T is the end of the window, which is long after the reply if probes are infrequent
		}
	}
}

// acquiredAfter reports whether the agent on node saw vip arrive between after and until. Both bounds have a
// margin. The other node's reply is timed only to within one probe window, and the kernel may reply to ARP
// before the agent polls, by one poll interval or by more on a busy host.
func (c *checker) acquiredAfter(vip, node string, after, until int64) bool {
	const window, late = int64(50 * time.Millisecond), int64(500 * time.Millisecond)
	for _, t := range c.acquiredAt[vip+" "+node] {
		if t > after-window && t < until+late {
			return true
		}
	}
	return false
}

// checkLockWaits reports every wait for the lock of a VIP that exceeded the grace period.
func (c *checker) checkLockWaits() {
	type ask struct {
		at   int64
		node string
	}
	waiting := make(map[string]ask)
	for _, r := range c.history.recordsOfStream(StreamLock) {
		c.report.Observations++
		key := r.VIP + " " + r.Node + " " + r.Boot
		switch r.Kind {
		case KindBusy:
			waiting[key] = ask{r.T, r.Node}
		case KindLocked, KindUnlocked:
			delete(waiting, key)
			if r.Wait > int64(c.opt.LockGrace) {
				c.addViolation(RuleLock, r.VIP, r.T-r.Wait, "%s: its lock was held elsewhere for %s while it was on %s", r.VIP, formatSeconds(r.Wait), r.Node)
			}
		}
	}
	var keys []string
	for k := range waiting {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, k := range keys {
		end := c.history.Records[len(c.history.Records)-1].T
		for _, s := range c.presences {
			if s.vip+" "+s.node+" "+s.boot == k && s.from <= waiting[k].at+int64(c.opt.MaxGap) {
				end = s.to
			}
		}
		if end-waiting[k].at > int64(c.opt.LockGrace) {
			c.addViolation(RuleLock, strings.Fields(k)[0], waiting[k].at, "its lock was never free while it was on %s", waiting[k].node)
		}
	}
}

// addNotObserved records a gap in the observations.
func (c *checker) addNotObserved(format string, args ...any) {
	const maxReasons = 20 // a stalled host would otherwise produce an endless list
	if len(c.report.NotObserved) < maxReasons {
		c.report.NotObserved = append(c.report.NotObserved, fmt.Sprintf(format, args...))
	}
}

// checkCompleteness reports required streams that contain no observations. A history in which nothing was
// observed must not pass.
func (c *checker) checkCompleteness() {
	answered := false
	for _, r := range c.history.recordsOfStream(StreamARP) {
		answered = answered || len(r.MACs) > 0
	}
	for _, s := range c.opt.Require {
		switch {
		case c.report.Counts[s] == 0:
			c.addNotObserved("the %s stream is empty", s)
		case s == StreamARP && !answered:
			c.addNotObserved("no ARP probe was ever answered")
		}
	}
}

// powerHistory holds the power changes of each node in chronological order.
type powerHistory map[string][]powerChange

type powerChange struct {
	at int64
	on bool
}

func (c *checker) buildPowerHistory() powerHistory {
	l := make(powerHistory)
	for _, r := range c.history.recordsOfStream(StreamPower) {
		switch r.Kind {
		case KindBoot:
			// From is the start of the boot. The node's kernel may respond to ARP before the record is written.
			at := r.T
			if r.From != 0 {
				at = r.From
			}
			l[r.Node] = append(l[r.Node], powerChange{at, true})
		case KindOff, KindReset, KindHalt:
			l[r.Node] = append(l[r.Node], powerChange{r.T, false})
		}
	}
	return l
}

// offSince returns the time at which node was switched off, if it is off at time t. It returns 0 if the node is
// on or unknown. Callers pass the start of a probe window, so a power-off within the window does not count.
func (l powerHistory) offSince(node string, t int64) int64 {
	since := int64(0)
	for _, p := range l[node] {
		if p.at > t {
			break
		}
		since = p.at
		if p.on {
			since = 0
		}
	}
	return since
}
