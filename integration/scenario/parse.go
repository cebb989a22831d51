// Package scenario parses the one-line commands and configurations in which test scenarios for the consensus
// packages are written, and renders states for their golden output. Only tests import it.
package scenario

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// Line is one parsed line of a scenario.
type Line struct {
	// Words holds the fields that are not arguments, in order.
	Words []string
	// Args holds the arguments of the form key=value.
	Args map[string]string
	// Bad is the error for the most recent argument that Uint or Duration could not parse, or nil.
	Bad error
}

// ParseLine splits a line into words and key=value arguments. An underscore in a value stands for a space.
func ParseLine(s string) Line {
	l := Line{Args: map[string]string{}}
	for _, f := range strings.Fields(s) {
		if k, v, ok := strings.Cut(f, "="); ok && k != "" {
			l.Args[k] = strings.ReplaceAll(v, "_", " ")
			continue
		}
		l.Words = append(l.Words, f)
	}
	return l
}

// Word returns the word at index i, or an empty string if there is none.
func (l *Line) Word(i int) string {
	if i >= len(l.Words) {
		return ""
	}
	return l.Words[i]
}

// HasWord reports whether w is one of the words after the first.
func (l *Line) HasWord(w string) bool {
	for _, x := range l.Words[1:] {
		if x == w {
			return true
		}
	}
	return false
}

// Uint returns the argument key as a number, or def if it is absent. An invalid value sets l.Bad.
func (l *Line) Uint(key string, def uint64) uint64 {
	s, ok := l.Args[key]
	if !ok {
		return def
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		l.Bad = fmt.Errorf("%s=%s: want a number", key, s)
	}
	return n
}

// Duration returns the argument key as a duration, or def if it is absent. An invalid value sets l.Bad.
func (l *Line) Duration(key string, def time.Duration) time.Duration {
	s, ok := l.Args[key]
	if !ok {
		return def
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		l.Bad = fmt.Errorf("%s=%s: want a duration", key, s)
	}
	return d
}

// ParseIncarnation parses an incarnation. NODE stands for the node's newest incarnation in s, and NODE/BOOT/GEN
// for exactly that incarnation.
func ParseIncarnation(s state.State, w string) ids.Incarnation {
	p := strings.Split(w, "/")
	if len(p) == 3 {
		g, _ := strconv.ParseUint(p[2], 10, 64)
		return ids.Incarnation{Node: ids.Node(p[0]), Boot: ids.Boot(p[1]), Gen: g}
	}
	if n := s.Node(ids.Node(w)); n != nil {
		return n.Up
	}
	return ids.Incarnation{Node: ids.Node(w)}
}

// ExpandUUID expands a short number into a machine UUID. It returns an empty string for "" and "none", and returns
// text of more than 12 characters unchanged.
func ExpandUUID(n string) string {
	if n == "" || n == "none" {
		return ""
	}
	if len(n) > 12 {
		return n
	}
	return "8f3a5c1e-0d2b-4e6f-9a7c-" + strings.Repeat("0", 12-len(n)) + n
}

// ParseResource parses the short form of a resource:
//
//   - ip1 is the address 10.9.0.1 on eth0, and ip1' is the same address on eth1.
//   - /srv@/dev/vdb is the file system of that device, mounted at /srv. Write UUID:1 for the device UUID=1.
//   - data1, clone1 and leader1 are replicated resources that are promoted, cloned and followed, respectively.
//   - Any other word is a generic resource that holds data.
//
// The suffix ^ makes a resource eligible for failover by expiry: an address gets a lifetime, a file system gets
// a disk reservation, a promoted resource is fenced by replication, and any other resource may run twice.
// Each suffix + makes a promoted resource require one more standby.
func ParseResource(w string) state.ResourceConfig {
	if w == checkID {
		return state.ResourceConfig{ID: checkID}
	}
	if w, ok := strings.CutSuffix(w, "+"); ok {
		r := ParseResource(w)
		r.MinStandbys++
		return r
	}
	if w, ok := strings.CutSuffix(w, "^"); ok {
		r := ParseResource(w)
		switch {
		case r.MayRunTwice || r.ProofLife > 0: // A second mark adds a service deadline.
			r.NetworkLife = 3 * time.Second
		case r.IP != nil:
			r.IP.Lifetime = 3 * time.Second
		case r.Filesystem != nil:
			r.Filesystem.Reserve, r.Filesystem.ReserveLife = true, 3*time.Second
		case r.Copies == state.Promoted:
			r.ProofLife = 3 * time.Second
		default:
			r.MayRunTwice = true
		}
		return r
	}
	if mount, device, ok := strings.Cut(w, "@"); ok && strings.HasPrefix(w, "/") {
		return state.ResourceConfig{
			ID:         ids.Resource("filesystem:" + mount),
			Monitor:    5 * time.Second,
			Filesystem: &state.FilesystemResource{Mount: mount, Device: strings.Replace(device, "UUID:", "UUID=", 1), Type: "ext4"},
		}
	}
	if w, ok := strings.CutSuffix(w, "'"); ok {
		r := ParseResource(w)
		r.IP.Interface = "eth1"
		return r
	}
	if n, err := strconv.Atoi(strings.TrimPrefix(w, "ip")); err == nil && strings.HasPrefix(w, "ip") {
		a := netip.AddrFrom4([4]byte{10, 9, 0, byte(n)})
		return state.ResourceConfig{
			ID:      ids.Resource("ip:" + a.String()),
			Monitor: 5 * time.Second,
			IP: &state.IPResource{
				Prefix:    netip.PrefixFrom(a, 24),
				Interface: "eth0",
				ProbeWait: 40 * time.Millisecond,
				Refresh:   10 * time.Second,
			},
		}
	}
	if c := replicationModes[strings.TrimRight(w, "0123456789")]; c != "" && strings.TrimRight(w, "0123456789") != w {
		return state.ResourceConfig{ID: ids.Resource(w), Monitor: time.Second, Copies: c}
	}
	return state.ResourceConfig{ID: ids.Resource("disk:" + w), Monitor: 5 * time.Second}
}

// parseFailurePolicies sets the group's reactions to failures from the restarts, onstopfail, onquorumloss and onfail
// arguments. The argument fall adds the built-in check tcp:check.
func parseFailurePolicies(g *state.GroupConfig, l *Line) {
	if n, window, ok := strings.Cut(l.Args["restarts"], "/"); ok {
		count, _ := strconv.Atoi(n)
		d, _ := time.ParseDuration(window)
		g.Restarts = &state.Limit{Count: count, Window: d}
	}
	g.OnStopFail, g.KeepWithoutQuorum = l.Args["onstopfail"], l.Args["onquorumloss"] == "keep"
	if fall := l.Uint("fall", 0); fall > 0 {
		g.Resources = append(g.Resources, state.ResourceConfig{ID: checkID, Other: state.NewOther("tcp", ""),
			Check: &state.HealthCheck{Rise: 1, Fall: int(fall)}, Monitor: time.Second, MonitorTimeout: time.Second})
	}
	for i, w := range splitList(l.Args["onfail"]) {
		if i < len(g.Resources) {
			g.Resources[i].OnFail = w
		}
	}
}

// checkID names the check that the argument "fall" adds to a group.
const checkID = "tcp:check"

// ParseConfig parses a cluster configuration. Each line describes one node, one group or one cluster-wide
// setting:
//
//	node NAME [DEVICE[@LEVEL]]... [trusted] [watchdog | watchdog=D] [max=N]
//	group NAME NODE,NODE RESOURCE,RESOURCE [stopped] [failback] [noping] [start=D] [stop=D] [with=G,G] [apart=G,G] [after=G,G]
//	      [restarts=N/D] [onfail=WORD[,WORD]...] [onstopfail=WORD] [beside=G,G] [clientcheck=ADDRESS] [fall=N]
//	      [replicaof=G [maxlag=NUMBER] [fallback] [spread]] [preferapart=G,G] [recoverwith=G] [async=NODE]
//	timing PROFILE [drain=D] [lease=D] [tw=D]
//	quarantine [fences=N in=D]
//	single
//	source TEXT
//	evidence any
//	ping NAME,NAME [damping=D]
func ParseConfig(text string) (state.Config, error) {
	c := state.Config{Cluster: "prod"}
	c.Timing, _ = state.Profile("default")
	for _, s := range strings.Split(strings.TrimSpace(text), "\n") {
		l := ParseLine(s)
		switch l.Word(0) {
		case "":
		case "source":
			c.Source = l.Word(1)
		case "node":
			c.Nodes = append(c.Nodes, parseNodeConfig(l))
		case "group":
			g := state.GroupConfig{
				Name:         ids.Group(l.Word(1)),
				Stopped:      l.HasWord("stopped"),
				Failback:     l.HasWord("failback"),
				StartTimeout: l.Duration("start", 20*time.Second),
				StopTimeout:  l.Duration("stop", 10*time.Second),
			}
			g.With, g.Apart, g.After = parseGroupList(l, "with"), parseGroupList(l, "apart"), parseGroupList(l, "after")
			g.PreferApart, g.RecoverWith = parseGroupList(l, "preferapart"), ids.Group(l.Args["recoverwith"])
			if n := l.Args["async"]; n != "" {
				g.Async = []state.AsyncNode{{Node: ids.Node(n)}}
			}
			g.Beside = parseGroupList(l, "beside")
			if source := l.Args["replicaof"]; source != "" {
				g.ReplicaOf = &state.ReplicaOf{Group: ids.Group(source), MaxLag: int64(l.Uint("maxlag", 16<<20)),
					Fallback: l.HasWord("fallback"), Spread: l.HasWord("spread")}
			}
			if l.HasWord("noping") {
				g.Connectivity = state.ConnectivityIgnore
			}
			for _, n := range splitList(l.Word(2)) {
				g.Nodes = append(g.Nodes, ids.Node(n))
			}
			for _, r := range splitList(l.Word(3)) {
				g.Resources = append(g.Resources, ParseResource(r))
			}
			parseFailurePolicies(&g, &l)
			if addr := l.Args["clientcheck"]; addr != "" {
				g.ClientCheck = ClientCheck(addr)
			}
			c.Groups = append(c.Groups, g)
		case "timing":
			t, err := state.Profile(l.Word(1))
			if err != nil {
				return c, err
			}
			t.Drain = l.Duration("drain", t.Drain)
			t.Lease, t.Watchdog = l.Duration("lease", t.Lease), l.Duration("tw", t.Watchdog)
			c.Timing = t
		case "evidence":
			c.WatchdogEvidence = l.Word(1)
		case "quarantine":
			c.Quarantine = &state.Limit{Count: int(l.Uint("fences", 0)), Window: l.Duration("in", 0)}
		case "single":
			c.SingleNode = true
		case "ping":
			c.Connectivity = parseConnectivity(l)
		default:
			return c, fmt.Errorf("%s: not a line of a configuration", s)
		}
		if l.Bad != nil {
			return c, l.Bad
		}
	}
	return c, nil
}

// ClientCheck returns a client check that probes addr once a second.
func ClientCheck(addr string) *state.ClientCheck {
	return &state.ClientCheck{
		Probe: *state.NewOther("tcp", addr), Target: addr,
		Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 2, Grace: 10 * time.Second,
	}
}

// parseGroupList parses the comma-separated group names in the argument key.
func parseGroupList(l Line, key string) []ids.Group {
	var out []ids.Group
	for _, n := range splitList(l.Args[key]) {
		out = append(out, ids.Group(n))
	}
	return out
}

// parseConnectivity parses a list of ping nodes. The n-th node gets the address 10.9.9.n.
func parseConnectivity(l Line) *state.Connectivity {
	c := &state.Connectivity{
		Interval: 200 * time.Millisecond,
		Timeout:  600 * time.Millisecond,
		Damping:  l.Duration("damping", state.DefaultDamping),
	}
	for i, n := range splitList(l.Word(1)) {
		c.Targets = append(c.Targets, state.PingTarget{Name: n, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 9, byte(i + 1)})}})
	}
	return c
}

// splitList splits a comma-separated list. Both "" and "-" are the empty list.
func splitList(s string) []string {
	if s == "" || s == "-" {
		return nil
	}
	return strings.Split(s, ",")
}

func parseNodeConfig(l Line) state.NodeConfig {
	n := state.NodeConfig{Name: ids.Node(l.Word(1)), MaxGroups: int(l.Uint("max", 0))}
	if tw := l.Duration("watchdog", 0); tw != 0 || l.HasWord("watchdog") {
		n.Watchdog = &state.WatchdogConfig{Timeout: tw}
	}
	for _, w := range l.Words[2:] {
		if w == "trusted" || w == "watchdog" {
			continue
		}
		id, lev, _ := strings.Cut(w, "@")
		host := "bmc-" + string(n.Name)
		if at := l.Args["bmc"]; at != "" {
			host = at
		}
		level, _ := strconv.Atoi(lev)
		n.Fence = append(n.Fence, state.FenceDevice{
			ID:    id,
			Level: max(level, 1),
			IPMI: &state.IPMIOpts{
				Host:          host,
				Port:          623,
				User:          "admin",
				PasswordFile:  "/etc/picket/bmc",
				Privilege:     "OPERATOR",
				Suite:         17,
				Interval:      time.Second,
				Retries:       2,
				TrustIdentity: l.HasWord("trusted"),
			},
		})
	}
	return n
}

// parseReport parses the outcome of a power attempt.
func parseReport(l *Line) fencing.Report {
	r := fencing.Report{
		Op:       fencing.OpOff,
		Outcome:  fencing.Outcome(l.Word(3)),
		Identity: fencing.IdentityUnproven,
		Detail:   l.Args["detail"],
	}
	switch r.Outcome {
	case fencing.OutcomeOff:
		r.OffReadings, r.Sent = int(l.Uint("readings", 2)), 1
	case fencing.OutcomeOn:
		r.Op, r.Sent = fencing.OpOn, 1
	}
	if l.Args["op"] == "on" {
		r.Op = fencing.OpOn
	}
	r.Sent, r.AlreadyOff = int(l.Uint("sent", uint64(r.Sent))), l.HasWord("already")
	r.Login = l.Duration("login", 0)
	if g := ExpandUUID(l.Args["guid"]); g != "" {
		r.GUID, r.Identity = g, fencing.IdentityMatched
	}
	return r
}

// parseReason parses the argument why=CODE, together with the optional group and cause arguments. It returns
// the zero Reason if there is no why argument.
func parseReason(l Line) reason.Reason {
	if c := l.Args["why"]; c != "" {
		r := reason.New(reason.Code(strings.ReplaceAll(c, " ", "_")))
		if g := l.Args["group"]; g != "" {
			r.Args = append(r.Args, reason.Arg{Key: "group", Value: g}, reason.Arg{Key: "why", Value: l.Args["cause"]})
		}
		return r
	}
	return reason.Reason{}
}
