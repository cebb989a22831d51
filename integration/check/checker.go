package check

import (
	"fmt"
	"sort"
	"strings"
	"time"
)

// Options tunes the checker. The zero value means the defaults.
type Options struct {
	// Require lists the streams that must have seen something; nil means arp, writer, lock and
	// power. A run whose required stream is empty fails as not observed.
	Require []Stream
	// LockGrace is how long a lock may be contended while the agent on the old owner notices
	// that its address went (default 50 ms). Presence intervals have no such grace.
	LockGrace time.Duration
	// MaxGap is the longest silence of a running observer (default 1 s).
	MaxGap time.Duration
	// Since is the harness time before which a silence is no longer complained about: whoever judged that stretch has
	// said so. What was seen before it counts as ever.
	Since int64
	// TimelineMargin is how much of the time line a violation shows on each side (default 1 s).
	TimelineMargin time.Duration
}

func (o Options) withDefaults() Options {
	if o.Require == nil {
		o.Require = []Stream{StreamARP, StreamWriter, StreamLock, StreamPower}
	}
	if o.LockGrace == 0 {
		o.LockGrace = 50 * time.Millisecond
	}
	if o.MaxGap == 0 {
		o.MaxGap = time.Second
	}
	if o.TimelineMargin == 0 {
		o.TimelineMargin = time.Second
	}
	return o
}

// Rules a violation can break.
const (
	// RuleTwoOwners: the address was on two incarnations at one time (writer oracle).
	RuleTwoOwners = "two-owners"
	// RuleTwoMACs: two hosts answered one ARP probe.
	RuleTwoMACs = "two-macs"
	// RuleOldMAC: the former owner answered ARP after its successor had.
	RuleOldMAC = "old-mac"
	// RuleDeadAnswers: a node answered ARP while the power record says it is off.
	RuleDeadAnswers = "dead-answers"
	// RuleLock: the lock of an address was still held elsewhere after the grace.
	RuleLock = "lock"
)

// Violation is one broken rule.
type Violation struct {
	Rule string
	VIP  string
	// At is the harness time at which it is certain.
	At   int64
	Text string
	// Timeline is the merged time line about At.
	Timeline []Record
}

// Report is the verdict over one history.
type Report struct {
	// MaxOwners is the largest number of owners any address had at any time.
	MaxOwners int
	// Observations counts the samples the verdict rests on: sightings of an address on a node,
	// answered ARP probes and lock records.
	Observations int
	// Failovers counts how often an address appeared on another incarnation than before.
	Failovers  int
	Counts     map[Stream]int
	Violations []Violation
	// NotObserved says in one sentence each what the observers missed.
	NotObserved []string
}

// OK reports whether nothing was broken and everything was watched.
func (r Report) OK() bool { return len(r.Violations) == 0 && len(r.NotObserved) == 0 }

// Run checks a history.
func Run(h History, o Options) Report {
	o = o.withDefaults()
	h.Records = append([]Record(nil), h.Records...) // the caller keeps its order
	h.sort()
	c := &checker{history: h, opt: o, report: Report{Counts: make(map[Stream]int)}}
	for _, r := range h.Records {
		c.report.Counts[r.Stream]++
	}
	c.buildPresences()
	c.checkOverlaps()
	c.checkARP()
	c.checkLocks()
	c.checkCompleteness()
	sort.SliceStable(c.report.Violations, func(i, j int) bool { return c.report.Violations[i].At < c.report.Violations[j].At })
	for i := range c.report.Violations {
		v := &c.report.Violations[i]
		v.Timeline = h.Window(v.At-int64(o.TimelineMargin), v.At+int64(o.TimelineMargin)).Records
	}
	return c.report
}

// presence is one uninterrupted presence of an address on one incarnation.
type presence struct {
	vip, node, boot string
	// from is the first instant at which the address is certain to be there, to the last.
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

// buildPresences builds the presence intervals from the sightings. A sighting asked at From and answered
// at To proves presence at one instant between, so a stay is certain from the first To to the
// last From; a stay that ends without a word is stretched to the end of the node (or of the
// history), because nothing says the address went earlier.
func (c *checker) buildPresences() {
	open := make(map[string]*presence)
	c.acquiredAt = make(map[string][]int64)
	last := make(map[string]string) // vip -> incarnation that had it last
	for _, r := range c.history.stream(StreamWriter) {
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

// presenceEnd says when an incarnation that fell silent was certainly over.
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

// checkOverlaps finds the largest number of stays of one address at one time.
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

// checkARP checks what a neighbour on the wire was told.
func (c *checker) checkARP() {
	type seen struct {
		mac  string
		last int64
	}
	cur := make(map[string]seen)               // vip -> who answered last
	former := make(map[string]map[string]bool) // vip -> who answered before that
	prev := make(map[string]int64)
	power := c.buildPowerHistory()
	for _, r := range c.history.stream(StreamARP) {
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
			cur[r.VIP] = seen{mac, r.From} // T is the end of the window: with rare probes, long after the answer
		}
	}
}

// acquiredAfter says whether the agent on a node saw the address arrive between two times. The
// kernel may answer ARP before the agent gets to look (a sampling interval, more on a busy
// machine), and the answer of the other node is only known to within one probe window.
func (c *checker) acquiredAfter(vip, node string, after, until int64) bool {
	const window, late = int64(50 * time.Millisecond), int64(500 * time.Millisecond)
	for _, t := range c.acquiredAt[vip+" "+node] {
		if t > after-window && t < until+late {
			return true
		}
	}
	return false
}

// checkLocks checks the shared lock of each address.
func (c *checker) checkLocks() {
	type ask struct {
		at   int64
		node string
	}
	waiting := make(map[string]ask)
	for _, r := range c.history.stream(StreamLock) {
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

func (c *checker) addNotObserved(format string, args ...any) {
	const maxReasons = 20 // a stalled machine would repeat itself without end
	if len(c.report.NotObserved) < maxReasons {
		c.report.NotObserved = append(c.report.NotObserved, fmt.Sprintf(format, args...))
	}
}

// checkCompleteness is the completeness gate: a checker that saw nothing must not say that all is well.
func (c *checker) checkCompleteness() {
	answered := false
	for _, r := range c.history.stream(StreamARP) {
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

// powerHistory is the power record of every node, in order of time.
type powerHistory map[string][]powerChange

type powerChange struct {
	at int64
	on bool
}

func (c *checker) buildPowerHistory() powerHistory {
	l := make(powerHistory)
	for _, r := range c.history.stream(StreamPower) {
		switch r.Kind {
		case KindBoot:
			// From is when the boot began: its kernel may answer before the record is written.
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

// offSince returns when a node that is off at time t was switched off, or 0 when it was on, was
// never heard of, or was switched within the probe window itself.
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
