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

// inert are the fields of the log's state in which worlds may differ and be one: what no step changes, and what no
// entry that a step proposes is judged by. A field that is not named here counts.
var inert = map[reflect.Type][]string{
	reflect.TypeFor[state.Node]():  {"Name", "Links", "Admitted", "Falls", "Cuts", "Watchdog", "Version", "UUID", "Start"},
	reflect.TypeFor[state.Guard](): {"Since"},
	reflect.TypeFor[state.Group](): {"Name", "Held", "HeldAt", "HeldStart", "HeldStop", "LastEpoch", "RevokeAt",
		"RevokeFor"},
	reflect.TypeFor[state.Fence](): {"ID", "UUID", "Devices", "Revision", "Operator", "Watchdog", "Groups", "TickIndex",
		"Evidence", "Begun", "Attempts"}, // attempts are written with what is true of them
	reflect.TypeFor[state.Attempt]():  {"N", "Begin", "Executor", "Deadline"},
	reflect.TypeFor[fencing.Report](): {"GUID", "Identity", "OffReadings"},
}

// once are log indexes that say whether something has happened: nobody asks when.
var once = map[reflect.Type][]string{
	reflect.TypeFor[state.Group]():   {"LapseAt"},
	reflect.TypeFor[state.Fence]():   {"Confirmed"},
	reflect.TypeFor[state.Attempt](): {"Settled"},
}

// A token is one value of a world. Its upper bits say of which kind it is, and to which node it belongs (an epoch: to
// which group); 0 for none.
const (
	plain   = uint64(0)
	itself  = uint64(1) << 60 // a node
	index   = uint64(2) << 60 // of the log
	boot    = uint64(3) << 60
	process = uint64(4) << 60
	era     = uint64(5) << 60
	epoch   = uint64(6) << 60

	kindOf = uint64(15) << 60
	nodeOf = uint64(15) << 56
)

func of(kind uint64, node int, value uint64) uint64 { return kind | uint64(node+1)<<56 | value }

// form gives worlds that are alike the same fingerprint: those that differ only in numbers of which nothing but the
// order counts, among those of one node or group, and those in which the second and the third node have changed
// places.
type form struct {
	exact   bool // what Apply refuses for ever counts, too: it may have a check less
	w       *world
	node    int // that is being written
	out     []uint64
	parts   [nodes + 2]int // where each node begins, and the groups, and where these end
	ranked  []uint64
	layouts map[reflect.Type]*layout
}

// layout is what write needs to know about a type. It is computed once, because comparing types is expensive.
type layout struct {
	special special
	fields  []field // of a struct, without the inert ones
	elem    *layout // of a slice or a pointer
}

type field struct {
	i      int
	once   bool
	layout *layout
}

// special identifies the types that are not written according to their kind.
type special int

const (
	byKind special = iota
	asReason
	asIncarnation
	asEpoch
	asBoots
)

// sum is the fingerprint of a world. Among n worlds two that are not alike have the same by chance with n^2 / 2^65.
func (f *form) sum(w *world) uint64 {
	f.w, f.out = w, f.out[:0]
	for i := range w.machines {
		f.node, f.parts[i] = i, len(f.out)
		f.write(reflect.ValueOf(&w.log.Nodes[i]).Elem())
		f.out = append(f.out, flags(w.log.Nodes[i].UUID == uuids[i]))
		f.machine(&w.machines[i])
		for j := range w.log.Fences {
			if fence := &w.log.Fences[j]; fence.Target.Node == nodeNames[i] {
				f.write(reflect.ValueOf(fence).Elem())
				f.out = append(f.out, flags(fence.UUID == uuids[i]))
				f.attempts(fence)
			}
		}
	}
	f.parts[nodes] = len(f.out)
	for g := range w.log.Groups {
		f.node = g
		f.write(reflect.ValueOf(&w.log.Groups[g]).Elem())
	}
	f.parts[nodes+1] = len(f.out)
	f.rank()
	return min(f.hash([nodes]int{0, 1, 2}), f.hash([nodes]int{0, 2, 1}))
}

// attempts writes those of a fence that anybody may still ask for: not a power-off that came to nothing.
func (f *form) attempts(fence *state.Fence) {
	for i := range fence.Attempts {
		a := &fence.Attempts[i]
		if a.Op == fencing.OpOff && a.End != 0 && !a.MayStillPowerOff() && a.Struck == 0 && a.Report.Outcome != fencing.OutcomeOff {
			continue
		}
		f.write(reflect.ValueOf(a).Elem())
		for _, x := range f.w.shots {
			if x.fence == fence.ID && x.n == a.N {
				f.out = append(f.out, flags(x.pending, x.ended, x.read != 0, x.lie))
				f.when(of(era, f.node, uint64(x.read)))
			}
		}
		f.when(of(index, f.node, a.Begin))
	}
	f.when(of(era, f.node, uint64(f.w.era+1)))
}

// when writes what counts where several fence devices have to be read off at about the same time.
func (f *form) when(token uint64) {
	if len(outlets[f.node]) > 1 {
		f.out = append(f.out, token)
	}
}

func flags(of ...bool) uint64 {
	n := uint64(1)
	for _, b := range of {
		if n <<= 1; b {
			n |= 1
		}
	}
	return n
}

func (f *form) machine(m *machine) {
	i, hello := f.node, m.hello
	if !f.exact && session(i, hello.process) <= f.w.log.Nodes[i].Session {
		hello = life{} // refused for ever: a later process was heard
	}
	f.out = append(f.out, of(boot, i, uint64(m.boot)), of(process, i, uint64(m.process)),
		flags(m.on, m.moved, m.power[0], m.power[1], m.late, m.leased), uint64(len(m.views)),
		of(boot, i, uint64(hello.boot)), of(process, i, uint64(hello.process)))
	if l := &f.w.left; l.node == i && l.boot != 0 {
		f.out = append(f.out, of(boot, i, uint64(l.boot)))
		for g, e := range l.runs {
			f.out = append(f.out, of(epoch, g, uint64(e)))
		}
	}
	for g := range groups {
		f.out = append(f.out, of(epoch, g, uint64(m.runs[g])), of(epoch, g, uint64(m.may[g])),
			of(epoch, g, uint64(m.ended[g])), of(epoch, g, uint64(m.words[g].epoch)), of(index, i, m.words[g].gen))
	}
	for _, v := range m.views {
		f.out = append(f.out, of(index, i, v.gen), flags(v.stop[:]...))
		for g, e := range v.epochs {
			f.out = append(f.out, of(epoch, g, uint64(e)))
		}
	}
}

var specials = map[reflect.Type]special{
	reflect.TypeFor[reason.Reason]():   asReason,
	reflect.TypeFor[ids.Incarnation](): asIncarnation,
	reflect.TypeFor[ids.Epoch]():       asEpoch,
	reflect.TypeFor[[]ids.Boot]():      asBoots,
}

// write writes any value of the log's state.
func (f *form) write(v reflect.Value) { f.writeAs(v, f.layoutOf(v.Type())) }

func (f *form) writeAs(v reflect.Value, l *layout) {
	switch l.special {
	case asReason:
		return
	case asIncarnation:
		inc, _ := reflect.TypeAssert[ids.Incarnation](v)
		i := nodeOfName(inc.Node)
		f.out = append(f.out, of(itself, i, 0), bootToken(i, inc.Boot), of(index, i, inc.Gen))
		return
	case asEpoch:
		f.out = append(f.out, of(epoch, f.node, v.Uint()))
		return
	case asBoots: // of old boots only those matter that somebody may still speak of
		m := &f.w.machines[f.node]
		f.out = append(f.out, flags(has(v, bootIDs[f.node][m.boot]), has(v, f.w.log.Nodes[f.node].Up.Boot)))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, x := range l.fields {
			if x.once {
				f.out = append(f.out, flags(v.Field(x.i).IsZero()))
			} else {
				f.writeAs(v.Field(x.i), x.layout)
			}
		}
	case reflect.Slice:
		f.out = append(f.out, uint64(v.Len()))
		for i := range v.Len() {
			f.writeAs(v.Index(i), l.elem)
		}
	case reflect.Pointer:
		f.out = append(f.out, flags(v.IsNil()))
		if !v.IsNil() {
			f.writeAs(v.Elem(), l.elem)
		}
	case reflect.Uint64:
		if n := v.Uint(); n>>32 != 0 {
			f.out = append(f.out, of(process, int(n>>32)-1, n&(1<<32-1)))
		} else {
			f.out = append(f.out, of(index, f.node, n))
		}
	case reflect.Bool:
		f.out = append(f.out, flags(v.Bool()))
	case reflect.String:
		h := uint64(1)
		for _, b := range []byte(v.String()) {
			h = h*131 + uint64(b)
		}
		f.out = append(f.out, h&^(kindOf|nodeOf))
	default:
		f.out = append(f.out, uint64(v.Int())&^(kindOf|nodeOf))
	}
}

func has(boots reflect.Value, b ids.Boot) bool {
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
	return of(boot, node, n)
}

// layoutOf returns the layout of a type.
func (f *form) layoutOf(t reflect.Type) *layout {
	if l := f.layouts[t]; l != nil {
		return l
	}
	l := &layout{special: specials[t]}
	f.layouts[t] = l
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if x := t.Field(i); !slices.Contains(inert[t], x.Name) {
				l.fields = append(l.fields, field{i, slices.Contains(once[t], x.Name), f.layoutOf(x.Type)})
			}
		}
	case reflect.Slice, reflect.Pointer:
		l.elem = f.layoutOf(t.Elem())
	}
	return l
}

// rank replaces numbers of which only the order counts by their place in it. 0 stands for none, and stays.
func (f *form) rank() {
	f.ranked = f.ranked[:0]
	for _, x := range f.out {
		if x&kindOf >= index && x&^(kindOf|nodeOf) != 0 {
			f.ranked = append(f.ranked, x)
		}
	}
	slices.Sort(f.ranked)
	f.ranked = slices.Compact(f.ranked)
	for i, x := range f.out {
		if x&kindOf < index || x&^(kindOf|nodeOf) == 0 {
			continue
		}
		group := x & (kindOf | nodeOf)
		first, _ := slices.BinarySearch(f.ranked, group)
		at, _ := slices.BinarySearch(f.ranked, x)
		f.out[i] = group | uint64(at-first+1)
	}
}

// hash is the fingerprint of what is written, with the nodes in another order.
func (f *form) hash(order [nodes]int) uint64 {
	h := uint64(1)
	var place [16]uint64
	for i := range place {
		place[i] = uint64(i) << 56
	}
	for to, from := range order {
		place[from+1] = uint64(to+1) << 56
	}
	add := func(part int) {
		for _, x := range f.out[f.parts[part]:f.parts[part+1]] {
			if x&kindOf != epoch {
				x = x&^nodeOf | place[x&nodeOf>>56]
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
