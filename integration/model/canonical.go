package model

import (
	"math/bits"
	"reflect"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// ignoredFields lists the fields of the replicated state that the fingerprint leaves out, so that worlds which
// differ only in them are merged. A field belongs here only if no step changes it, or if state.Apply does not
// consult it for any entry that a step proposes. Every field that is not listed is part of the fingerprint.
var ignoredFields = map[reflect.Type][]string{
	reflect.TypeFor[state.Node]():  {"Name", "Links", "Admitted", "Falls", "Cuts", "Watchdog", "Version", "UUID", "Start"},
	reflect.TypeFor[state.Guard](): {"Since"},
	reflect.TypeFor[state.Group](): {"Name", "Held", "HeldAt", "HeldStart", "HeldStop", "LastEpoch", "RevokeAt",
		"RevokeFor"},
	reflect.TypeFor[state.Fence](): {"ID", "UUID", "Devices", "Revision", "Operator", "Watchdog", "Groups", "TickIndex",
		"Evidence", "Begun", "Attempts"}, // written by writeAttempts, with their real outcome
	reflect.TypeFor[state.Attempt]():  {"N", "Begin", "Executor", "Deadline"},
	reflect.TypeFor[fencing.Report](): {"GUID", "Identity", "OffReadings"},
}

// booleanIndexFields lists the log indexes that only record whether something has happened. Nothing depends on
// when it happened, so the fingerprint keeps only whether they are zero.
var booleanIndexFields = map[reflect.Type][]string{
	reflect.TypeFor[state.Group]():   {"LapseAt"},
	reflect.TypeFor[state.Fence]():   {"Confirmed"},
	reflect.TypeFor[state.Attempt](): {"Settled"},
}

// A token encodes one value of a world. Its top four bits hold the kind of the value. The next four bits hold
// the number of the node that it belongs to (for an epoch, the group) plus one, or 0 if there is none.
const (
	kindPlain   = uint64(0)
	kindNode    = uint64(1) << 60 // a reference to a node
	kindIndex   = uint64(2) << 60 // a Raft log index
	kindBoot    = uint64(3) << 60
	kindProcess = uint64(4) << 60
	kindEra     = uint64(5) << 60
	kindEpoch   = uint64(6) << 60

	kindMask = uint64(15) << 60
	nodeMask = uint64(15) << 56
)

// newToken returns the token for a value of the given kind that belongs to a node or, for an epoch, to a group.
func newToken(kind uint64, node int, value uint64) uint64 { return kind | uint64(node+1)<<56 | value }

// A canonicalizer gives equivalent worlds the same fingerprint. Two worlds are equivalent if the second and
// third node are exchanged, or if they differ only in numbers that matter solely for their order among the
// numbers of the same node or group.
type canonicalizer struct {
	// keepStaleAnnouncements keeps announcements that state.Apply would always refuse in the fingerprint. It is
	// set when Options.Apply is used, because a mutant of state.Apply may accept them.
	keepStaleAnnouncements bool
	w                      *world
	node                   int // the node or group being written
	tokens                 []uint64
	// offsets holds the position in tokens at which each node begins, followed by the start and the end of the
	// groups.
	offsets [nodes + 2]int
	ranked  []uint64
	layouts map[reflect.Type]*layout
}

// A layout holds what write needs to know about a type. It is computed once, because comparing types is
// expensive.
type layout struct {
	encoding encoding
	fields   []fieldLayout // a struct's fields, except ignoredFields
	elem     *layout       // the element of a slice or pointer
}

type fieldLayout struct {
	index  int
	asBool bool
	layout *layout
}

// An encoding selects how a type is written. Most types are written according to their reflect.Kind.
type encoding int

const (
	byKind encoding = iota
	asReason
	asIncarnation
	asEpoch
	asBoots
)

// fingerprint returns the hash of the canonical form of w. Among n worlds, the probability that two which are
// not equivalent have the same fingerprint is n^2 / 2^65.
func (f *canonicalizer) fingerprint(w *world) uint64 {
	f.w, f.tokens = w, f.tokens[:0]
	for i := range w.machines {
		f.node, f.offsets[i] = i, len(f.tokens)
		f.write(reflect.ValueOf(&w.log.Nodes[i]).Elem())
		f.tokens = append(f.tokens, packFlags(w.log.Nodes[i].UUID == uuids[i]))
		f.writeMachine(&w.machines[i])
		for j := range w.log.Fences {
			if fence := &w.log.Fences[j]; fence.Target.Node == nodeNames[i] {
				f.write(reflect.ValueOf(fence).Elem())
				f.tokens = append(f.tokens, packFlags(fence.UUID == uuids[i]))
				f.writeAttempts(fence)
			}
		}
	}
	f.offsets[nodes] = len(f.tokens)
	for g := range w.log.Groups {
		f.node = g
		f.write(reflect.ValueOf(&w.log.Groups[g]).Elem())
	}
	f.offsets[nodes+1] = len(f.tokens)
	f.replaceByRanks()
	return min(f.hash([nodes]int{0, 1, 2}), f.hash([nodes]int{0, 2, 1}))
}

// writeAttempts writes the attempts of a fence that can still matter. It leaves out power-off attempts that
// have ended without effect.
func (f *canonicalizer) writeAttempts(fence *state.Fence) {
	for i := range fence.Attempts {
		a := &fence.Attempts[i]
		if a.Op == fencing.OpOff && a.End != 0 && !a.MayStillPowerOff() && a.LaterBootLostAt == 0 && a.Report.Outcome != fencing.OutcomeOff {
			continue
		}
		f.write(reflect.ValueOf(a).Elem())
		for _, x := range f.w.attempts {
			if x.fence == fence.ID && x.n == a.N {
				f.tokens = append(f.tokens, packFlags(x.pending, x.ended, x.readEra != 0, x.falseReading))
				f.writeReadingTime(newToken(kindEra, f.node, uint64(x.readEra)))
			}
		}
		f.writeReadingTime(newToken(kindIndex, f.node, a.Begin))
	}
	f.writeReadingTime(newToken(kindEra, f.node, uint64(f.w.era+1)))
}

// writeReadingTime writes a token that orders power readings in time. The order matters only for a node with
// several fence devices, which must all be read as off at about the same time.
func (f *canonicalizer) writeReadingTime(token uint64) {
	if len(outlets[f.node]) > 1 {
		f.tokens = append(f.tokens, token)
	}
}

// packFlags returns a token with one bit for each value, below a leading 1 that preserves their number.
func packFlags(values ...bool) uint64 {
	n := uint64(1)
	for _, b := range values {
		if n <<= 1; b {
			n |= 1
		}
	}
	return n
}

func (f *canonicalizer) writeMachine(m *machine) {
	i, hello := f.node, m.delayedAnnouncement
	if !f.keepStaleAnnouncements && sessionID(i, hello.process) <= f.w.log.Nodes[i].Session {
		hello = processID{} // Always refused: the log has a later process.
	}
	f.tokens = append(f.tokens, newToken(kindBoot, i, uint64(m.boot)), newToken(kindProcess, i, uint64(m.process)),
		packFlags(m.on, m.diskMoved, m.power[0], m.power[1], m.hasLateLease, m.hasAnyLease), uint64(len(m.views)),
		newToken(kindBoot, i, uint64(hello.boot)), newToken(kindProcess, i, uint64(hello.process)))
	if l := &f.w.orphan; l.node == i && l.boot != 0 {
		f.tokens = append(f.tokens, newToken(kindBoot, i, uint64(l.boot)))
		for g, e := range l.running {
			f.tokens = append(f.tokens, newToken(kindEpoch, g, uint64(e)))
		}
	}
	for g := range groups {
		f.tokens = append(f.tokens, newToken(kindEpoch, g, uint64(m.running[g])), newToken(kindEpoch, g, uint64(m.leasedEpochs[g])),
			newToken(kindEpoch, g, uint64(m.releasedEpochs[g])), newToken(kindEpoch, g, uint64(m.releases[g].epoch)), newToken(kindIndex, i, m.releases[g].gen),
			newToken(kindEpoch, g, uint64(m.answering[g])), newToken(kindEpoch, g, uint64(m.declinedEpochs[g])))
	}
	for _, v := range m.views {
		f.tokens = append(f.tokens, newToken(kindIndex, i, v.gen), packFlags(v.revoked[:]...))
		for g, e := range v.epochs {
			f.tokens = append(f.tokens, newToken(kindEpoch, g, uint64(e)))
		}
	}
}

var specialEncodings = map[reflect.Type]encoding{
	reflect.TypeFor[reason.Reason]():   asReason,
	reflect.TypeFor[ids.Incarnation](): asIncarnation,
	reflect.TypeFor[ids.Epoch]():       asEpoch,
	reflect.TypeFor[[]ids.Boot]():      asBoots,
}

// write appends the tokens for any value of the replicated state.
func (f *canonicalizer) write(v reflect.Value) { f.writeAs(v, f.layoutOf(v.Type())) }

func (f *canonicalizer) writeAs(v reflect.Value, l *layout) {
	switch l.encoding {
	case asReason:
		return
	case asIncarnation:
		inc, _ := reflect.TypeAssert[ids.Incarnation](v)
		i := nodeIndex(inc.Node)
		f.tokens = append(f.tokens, newToken(kindNode, i, 0), bootToken(i, inc.Boot), newToken(kindIndex, i, inc.Gen))
		return
	case asEpoch:
		f.tokens = append(f.tokens, newToken(kindEpoch, f.node, v.Uint()))
		return
	case asBoots: // A past boot matters only if a message can still name it.
		m := &f.w.machines[f.node]
		f.tokens = append(f.tokens, packFlags(containsBoot(v, bootIDs[f.node][m.boot]), containsBoot(v, f.w.log.Nodes[f.node].Up.Boot)))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, x := range l.fields {
			if x.asBool {
				f.tokens = append(f.tokens, packFlags(v.Field(x.index).IsZero()))
			} else {
				f.writeAs(v.Field(x.index), x.layout)
			}
		}
	case reflect.Slice:
		f.tokens = append(f.tokens, uint64(v.Len()))
		for i := range v.Len() {
			f.writeAs(v.Index(i), l.elem)
		}
	case reflect.Pointer:
		f.tokens = append(f.tokens, packFlags(v.IsNil()))
		if !v.IsNil() {
			f.writeAs(v.Elem(), l.elem)
		}
	case reflect.Uint64:
		if n := v.Uint(); n>>32 != 0 {
			f.tokens = append(f.tokens, newToken(kindProcess, int(n>>32)-1, n&(1<<32-1)))
		} else {
			f.tokens = append(f.tokens, newToken(kindIndex, f.node, n))
		}
	case reflect.Bool:
		f.tokens = append(f.tokens, packFlags(v.Bool()))
	case reflect.String:
		h := uint64(1)
		for _, b := range []byte(v.String()) {
			h = h*131 + uint64(b)
		}
		f.tokens = append(f.tokens, h&^(kindMask|nodeMask))
	default:
		f.tokens = append(f.tokens, uint64(v.Int())&^(kindMask|nodeMask))
	}
}

func containsBoot(boots reflect.Value, b ids.Boot) bool {
	for i := range boots.Len() {
		if boots.Index(i).String() == string(b) {
			return true
		}
	}
	return false
}

func bootToken(node int, b ids.Boot) uint64 {
	n := uint64(0)
	for i := len(nodeNames[0]) + 1; i < len(b); i++ {
		n = 10*n + uint64(b[i]-'0')
	}
	return newToken(kindBoot, node, n)
}

// layoutOf returns the layout of t, computing it on first use.
func (f *canonicalizer) layoutOf(t reflect.Type) *layout {
	if l := f.layouts[t]; l != nil {
		return l
	}
	l := &layout{encoding: specialEncodings[t]}
	f.layouts[t] = l
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if x := t.Field(i); !slices.Contains(ignoredFields[t], x.Name) {
				l.fields = append(l.fields, fieldLayout{i, slices.Contains(booleanIndexFields[t], x.Name), f.layoutOf(x.Type)})
			}
		}
	case reflect.Slice, reflect.Pointer:
		l.elem = f.layoutOf(t.Elem())
	}
	return l
}

// replaceByRanks replaces each number that matters only for its order by its rank among the tokens of the same
// kind and node. Zero means "none" and is left unchanged.
func (f *canonicalizer) replaceByRanks() {
	f.ranked = f.ranked[:0]
	for _, x := range f.tokens {
		if x&kindMask >= kindIndex && x&^(kindMask|nodeMask) != 0 {
			f.ranked = append(f.ranked, x)
		}
	}
	slices.Sort(f.ranked)
	f.ranked = slices.Compact(f.ranked)
	for i, x := range f.tokens {
		if x&kindMask < kindIndex || x&^(kindMask|nodeMask) == 0 {
			continue
		}
		group := x & (kindMask | nodeMask)
		first, _ := slices.BinarySearch(f.ranked, group)
		at, _ := slices.BinarySearch(f.ranked, x)
		f.tokens[i] = group | uint64(at-first+1)
	}
}

// hash returns the hash of the written tokens, with the nodes permuted into the given order.
func (f *canonicalizer) hash(order [nodes]int) uint64 {
	h := uint64(1)
	var newNodeBits [16]uint64
	for i := range newNodeBits {
		newNodeBits[i] = uint64(i) << 56
	}
	for to, from := range order {
		newNodeBits[from+1] = uint64(to+1) << 56
	}
	add := func(part int) {
		for _, x := range f.tokens[f.offsets[part]:f.offsets[part+1]] {
			if x&kindMask != kindEpoch {
				x = x&^nodeMask | newNodeBits[x&nodeMask>>56]
			}
			hi, lo := bits.Mul64(h^x^0x9e3779b97f4a7c15, 0xd6e8feb86659fd93)
			h = hi ^ lo
		}
	}
	for _, from := range order {
		add(from)
	}
	add(nodes)
	return h
}
