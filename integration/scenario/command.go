package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// ParseCommand parses one line of a scenario as a state machine command. An omitted argument defaults to the
// value that fits s, such as the node's newest incarnation, the group's epoch, the current revision or the next
// attempt number. A node supports the newest log format, and raise enables that format.
//
// In the syntax below, N is a node, G a group and D a duration. F is the index of a fence, or a node name that
// stands for the node's newest fence. See ParseIncarnation for INC and ParseResource for RESOURCE.
//
// Commands for nodes and the cluster:
//
//	admit N ROLE [IF=ADDR]... [tok=X key=X]
//	remove N
//	up N boot=B [session=S] [uuid=U] [start=C] [supports=FORMAT] [WATCHDOG]
//	watchdog N [WATCHDOG]
//	leave N [done]
//	links N [IF=ADDR]...
//	renumber N=ADDRESS...
//	standby N [off] [for=D]
//	maintenance N [for=D]
//	drain N STEP [keep] [allow=G,G] [with=INC,INC] [entry=ENTRY] [rev=R] [group=G]
//	quarantine|clear N
//	tick N... [k=K]
//	mint X [ttl=MS]
//	endtoken X
//	secret X [founding=NUMBER] [generation=NUMBER]
//	endsecret
//	secrettoken SECRET X
//	key offer|use|drop [id=NUMBER] [sealed=X] [held=N,N]
//	ca X [generation=NUMBER]
//	raise [to=FORMAT]
//	expire ENTRY
//	note TEXT
//	keep [rev=R]
//	unconfirmed|rollback elapsed=D [rev=R]
//
// WATCHDOG stands for:
//
//	tw=D [longest=D] [dev=PATH] [doubt=CODE,CODE] [held] [armed]
//
// Commands for fences:
//
//	intent N why=CODE [op=NAME] [drill=DEVICE]
//	begin F [n=ATTEMPT] exec=N dev=DEVICE [on] [for=D]
//	end F ATTEMPT OUTCOME [guid=U] [detail=TEXT]
//	confirm F off=ATTEMPT [apart=D waited=D]
//	confirm F reboot=B
//	confirm F human=NAME [reason=TEXT]
//	confirm F waited=D [tick=INDEX]
//
// Commands for groups:
//
//	grant G N [rev=R]
//	started|released|startfailed|stopfailed G [by=INC] [e=EPOCH]
//	released G told
//	revoke G [e=EPOCH] [for=D] why=CODE
//	monitor|added G RESOURCE
//	settled G [at=INDEX]
//	lapse G why=CODE
//	lapsed G waited=D [at=INDEX]
//	formerstopped G [by=INC]
//	keepended G [rev=R]
//	disk G RESOURCE DEVICE NAME[~][,NAME[~]]...
//	want G stopped|started
//	restart G [RESOURCE]
//	move G [N] [for=D]
//	unmanage|manage G [for=D]
//	ban G N [for=D]
//	unban G [N]
//	cleanup G
//
// With "told", the release repeats the reason for which the group was revoked. The disk command lists the names
// by which the owner has identified a device, and "~" marks a name that other devices share. See
// parseReplicaCommand for the commands for replicas.
func ParseCommand(s state.State, text string) (state.Command, error) {
	l := ParseLine(text)
	cmd := parseNodeCommand(s, &l)
	if cmd == nil {
		cmd = parseFenceCommand(s, &l)
	}
	if cmd == nil {
		cmd = parseGroupCommand(s, &l)
	}
	if cmd == nil {
		cmd = parseReplicaCommand(s, &l)
	}
	switch {
	case l.Bad != nil:
		return nil, fmt.Errorf("%s: %w", text, l.Bad)
	case cmd == nil:
		return nil, fmt.Errorf("%s: no such command", text)
	}
	return cmd, nil
}

// FakeHash returns the stand-in for the hash of a token, key or certificate that a scenario calls x.
func FakeHash(x string) string { return fmt.Sprintf("%064x", x) }

func parseNodeCommand(s state.State, l *Line) state.Command {
	n := ids.Node(l.Word(1))
	switch l.Word(0) {
	case "admit":
		c := state.NodeAdmit{Name: n, Role: state.Role(l.Word(2))}
		c.Links = parseLinks(l)
		if t, ok := l.Args["tok"]; ok {
			c.TokenHash = FakeHash(t)
		}
		if k, ok := l.Args["key"]; ok {
			c.Key = FakeHash(k)
		}
		return c
	case "links":
		return state.NodeLinks{Inc: ParseIncarnation(s, l.Word(1)), Links: parseLinks(l)}
	case "renumber":
		var c state.Renumber
		for _, name := range slices.Sorted(maps.Keys(l.Args)) {
			c.Nodes = append(c.Nodes, state.NodeAddresses{Node: ids.Node(name), Links: []state.LinkAddr{{Interface: "eth0", Addr: l.Args[name]}}})
		}
		return c
	case "remove":
		return state.NodeRemove{Name: n, Operator: "op"}
	case "up":
		return state.NodeUp{
			Node:     n,
			Boot:     ids.Boot(l.Args["boot"]),
			Session:  l.Uint("session", 1),
			UUID:     ExpandUUID(l.Args["uuid"]),
			Version:  versionSupporting(l.Uint("supports", state.Format)),
			Start:    l.Uint("start", 0),
			Watchdog: parseWatchdog(l),
		}
	case "watchdog":
		return state.NodeWatchdog{Inc: ParseIncarnation(s, l.Word(1)), Watchdog: parseWatchdog(l)}
	case "leave":
		return state.NodeLeave{Inc: ParseIncarnation(s, l.Word(1)), Done: l.HasWord("done")}
	case "standby":
		return state.NodeMode{Node: n, Standby: !l.HasWord("off"), Operator: "op", For: l.Duration("for", 0)}
	case "drain":
		return parseDrain(s, l)
	case "quarantine", "clear":
		return state.NodeQuarantine{Node: n, Clear: l.Word(0) == "clear", Operator: "op"}
	case "maintenance":
		return state.NodeMaintenance{Node: n, Operator: "op", For: l.Duration("for", 0)}
	case "tick":
		var t state.LeaseTick
		for _, w := range l.Words[1:] {
			t.Ticks = append(t.Ticks, state.Tick{Inc: ParseIncarnation(s, w), K: l.Uint("k", 1)})
		}
		return t
	case "mint":
		return state.TokenMint{Hash: FakeHash(l.Word(1)), Expires: int64(l.Uint("ttl", 1000)), By: "op"}
	case "secret":
		key := FakeHash(l.Word(1))
		c := state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: key + key, By: "op"}, CA: uint32(l.Uint("generation", uint64(s.CA.Generation)))}
		c.For = time.Duration(l.Uint("hours", 0)) * time.Hour
		if n := l.Uint("founding", 0); n != 0 {
			c.Founding = fmt.Sprintf("%032x", n)
		}
		return c
	case "endsecret":
		return state.BootstrapRevoke{By: "op"}
	case "secrettoken":
		return state.BootstrapToken{Key: FakeHash(l.Word(1)), Hash: FakeHash(l.Word(2)), Expires: 1000}
	case "endtoken":
		return state.TokenEnd{Hash: FakeHash(l.Word(1)), By: "op"}
	case "key":
		c := state.KeyRotate{Step: state.KeyStep(l.Word(1)), Operator: "op"}
		c.ID = uint32(l.Uint("id", uint64(s.Keys.NewestKeyID())))
		if c.Step == state.KeyOffer {
			c.ID = uint32(l.Uint("id", uint64(s.Keys.NewestKeyID()+1)))
			c.Sealed = []byte(l.Args["sealed"])
			c.CA = uint32(l.Uint("ca", uint64(s.CA.Generation)))
		}
		for _, n := range strings.FieldsFunc(l.Args["held"], func(r rune) bool { return r == ',' }) {
			c.Held = append(c.Held, ids.Node(n))
		}
		return c
	case "ca":
		next := state.Authority{Generation: uint32(l.Uint("generation", uint64(s.CA.Generation+1))), Fingerprint: FakeHash(l.Word(1))}
		return state.CARotate{Authority: next, Operator: "op"}
	case "raise":
		return state.Raise{To: int(l.Uint("to", state.Format))}
	case "keep":
		return state.ConfigConfirm{Revision: l.Uint("rev", s.Revision), Operator: "op"}
	case "unconfirmed":
		return state.ConfigWait{Revision: l.Uint("rev", s.Revision), Elapsed: l.Duration("elapsed", 0)}
	case "rollback":
		return state.ConfigRollback{Revision: l.Uint("rev", s.Revision), Elapsed: l.Duration("elapsed", 0)}
	case "note":
		return state.NoteCmd{Operator: "op", Text: strings.Join(l.Words[1:], " ")}
	}
	return nil
}

func parseFenceCommand(s state.State, l *Line) state.Command {
	id, err := strconv.ParseUint(l.Word(1), 10, 64)
	for _, f := range s.Fences {
		if err != nil && string(f.Target.Node) == l.Word(1) {
			id = f.ID
		}
	}
	switch l.Word(0) {
	case "intent":
		return state.FenceIntent{
			Target:   ParseIncarnation(s, l.Word(1)),
			Reason:   parseReason(*l),
			Operator: l.Args["op"],
			Drill:    l.Args["drill"],
			Identify: l.HasWord("identify"),
		}
	case "survived":
		return state.DrillSurvived{Fence: id}
	case "begin":
		c := state.FenceBegin{
			Fence:    id,
			Executor: ids.Node(l.Args["exec"]),
			Device:   l.Args["dev"],
			Op:       fencing.OpOff,
			Deadline: l.Duration("for", 15*time.Second),
		}
		if l.HasWord("on") {
			c.Op = fencing.OpOn
		}
		if l.HasWord("cycle") {
			c.Op = "cycle"
		}
		c.N = 1
		if f := s.Fence(id); f != nil {
			c.N = f.Begun + 1
		}
		c.N = int(l.Uint("n", uint64(c.N)))
		return c
	case "end":
		var n int
		fmt.Sscan(l.Word(2), &n)
		return state.FenceEnd{Fence: id, N: n, Report: parseReport(l)}
	case "confirm":
		ev := state.Evidence{Kind: "guess"}
		switch {
		case l.Args["off"] != "":
			ev = state.Evidence{Kind: state.PowerOff, Attempt: int(l.Uint("off", 0)), Waited: l.Duration("waited", 0)}
			if f := s.Fence(id); f != nil && len(f.OffProofsForLevel(ev.Attempt)) > 1 {
				ev.Apart = l.Duration("apart", time.Second)
			}
		case l.Args["reboot"] != "":
			ev = state.Evidence{Kind: state.Rebooted, NewBoot: ids.Boot(l.Args["reboot"])}
		case l.Args["human"] != "":
			ev = state.Evidence{Kind: state.Human, Operator: l.Args["human"], Why: l.Args["reason"]}
		case l.Args["waited"] != "":
			ev = state.Evidence{Kind: state.ByWatchdog, Waited: l.Duration("waited", 0), Tick: l.Uint("tick", 0)}
			if f := s.Fence(id); f != nil {
				ev.Tick = l.Uint("tick", f.TickIndex)
			}
		}
		return state.FenceConfirm{Fence: id, Evidence: ev}
	}
	return nil
}

func parseLapseCommand(s state.State, l *Line, g ids.Group, epoch ids.Epoch) state.Command {
	if l.Word(0) == "lapse" {
		return state.Lapse{Group: g, Epoch: epoch, Why: parseReason(*l)}
	}
	var at uint64
	if gr := s.Group(g); gr != nil {
		at = gr.LapseAt
	}
	return state.Lapsed{Group: g, Epoch: epoch, At: l.Uint("at", at), Waited: l.Duration("waited", 0)}
}

// parseFormerOwnerStopped returns the report that ends the oldest record of a former owner of g.
func parseFormerOwnerStopped(s state.State, l *Line, g ids.Group) state.Command {
	var cmd state.FormerOwnerStopped
	if i := slices.IndexFunc(s.FormerOwners, func(f state.FormerOwner) bool { return f.Group == g }); i >= 0 {
		cmd = state.FormerOwnerStopped{Inc: s.FormerOwners[i].Owner, Epochs: []ids.Epoch{s.FormerOwners[i].Epoch}}
	}
	if by, ok := l.Args["by"]; ok {
		cmd.Inc = ParseIncarnation(s, by)
	}
	return cmd
}

func parseGroupCommand(s state.State, l *Line) state.Command {
	g := ids.Group(l.Word(1))
	var inc ids.Incarnation
	epoch := ids.Epoch(0)
	if gr := s.Group(g); gr != nil {
		inc, epoch = gr.Owner, gr.Epoch
	}
	if by, ok := l.Args["by"]; ok {
		inc = ParseIncarnation(s, by)
	}
	epoch = ids.Epoch(l.Uint("e", uint64(epoch)))
	switch l.Word(0) {
	case "grant":
		return state.Grant{Group: g, To: ParseIncarnation(s, l.Word(2)), Revision: l.Uint("rev", s.Revision), Why: parseReason(*l)}
	case "started":
		return state.Started{Group: g, Inc: inc, Epoch: epoch}
	case "revoke":
		return state.Revoke{Group: g, Epoch: epoch, Why: parseReason(*l), For: l.Duration("for", 10*time.Second)}
	case "lapse", "lapsed":
		return parseLapseCommand(s, l, g, epoch)
	case "keepended":
		return state.KeepEnded{Group: g, Inc: inc, Epoch: epoch, Revision: l.Uint("rev", s.Revision)}
	case "formerstopped":
		return parseFormerOwnerStopped(s, l, g)
	case "released":
		c := state.Released{Group: g, Inc: inc, Epoch: epoch, Why: parseReason(*l)}
		if gr := s.Group(g); gr != nil && l.HasWord("told") {
			c.Why = gr.Why
		}
		return c
	case "startfailed":
		c := state.StartFailed{Group: g, Inc: inc, Epoch: epoch, Why: l.Args["cause"]}
		if id := l.Args["of"]; id != "" {
			c.Resource, c.At = ParseResource(id).ID, l.Uint("at", s.Group(g).HeldAt)
		}
		return c
	case "added":
		return state.Addition{Group: g, Inc: inc, Epoch: epoch, Resource: ParseResource(l.Word(2)).ID, Why: l.Args["cause"]}
	case "stopfailed":
		return state.StopFailed{Group: g, Inc: inc, Epoch: epoch, Why: l.Args["cause"]}
	case "monitor":
		return state.MonitorFailed{
			Group:    g,
			Inc:      inc,
			Epoch:    epoch,
			Resource: ParseResource(l.Word(2)).ID,
			Why:      l.Args["cause"],
			N:        l.Uint("n", 0),
		}
	case "settled":
		var at uint64
		if gr := s.Group(g); gr != nil {
			at = gr.HeldAt
		}
		return state.Settled{Group: g, Inc: inc, Epoch: epoch, At: l.Uint("at", at)}
	case "disk":
		d := state.Disk{Resource: ParseResource(l.Word(2)).ID, Device: l.Word(3)}
		for _, w := range splitList(l.Word(4)) {
			w, shared := strings.CutSuffix(w, "~")
			d.Claims = append(d.Claims, state.Claim{What: w, Shared: shared})
		}
		return state.ClaimDisk{Group: g, Inc: inc, Epoch: epoch, Disks: []state.Disk{d}}
	case "restart":
		return state.GroupRestart{Group: g, Resource: ids.Resource(l.Word(2)), Operator: "op"}
	case "want":
		return state.GroupMode{Group: g, Stopped: l.HasWord("stopped"), Operator: "op"}
	case "move":
		return state.Move{Group: g, To: ids.Node(l.Word(2)), Operator: "op", For: l.Duration("for", 0)}
	case "unmanage", "manage":
		return state.GroupManage{Group: g, Unmanaged: l.Word(0) == "unmanage", Operator: "op", For: l.Duration("for", 0)}
	case "ban", "unban":
		return state.GroupBan{Group: g, Node: ids.Node(l.Word(2)), Lift: l.Word(0) == "unban", Operator: "op", For: l.Duration("for", 0)}
	case "expire":
		n, _ := strconv.ParseUint(l.Word(1), 10, 64)
		return state.Expire{Entry: n}
	case "cleanup":
		return state.Cleanup{Group: g, Operator: "op"}
	}
	return nil
}

// parseWatchdog parses a watchdog declaration. It returns nil if the line has no tw argument.
func parseWatchdog(l *Line) *state.Watchdog {
	if l.Args["tw"] == "" {
		return nil
	}
	w := &state.Watchdog{Device: "/dev/watchdog0", Identity: "story", Timeout: l.Duration("tw", 0), Held: l.HasWord("held"), Armed: l.HasWord("armed")}
	w.Longest = l.Duration("longest", w.Timeout+time.Second)
	if d := l.Args["dev"]; d != "" {
		w.Device = d
	}
	for _, d := range splitList(strings.ReplaceAll(l.Args["doubt"], " ", "_")) {
		w.Doubts = append(w.Doubts, reason.Code(d))
	}
	return w
}

// parseLinks parses the arguments of the form ethN=ADDRESS, in a fixed order of interface names.
func parseLinks(l *Line) []state.LinkAddr {
	var out []state.LinkAddr
	for _, k := range []string{"eth0", "eth1", "eth2", "eth0123456789abcdef"} {
		if a, ok := l.Args[k]; ok {
			out = append(out, state.LinkAddr{Interface: k, Addr: a})
		}
	}
	return out
}
