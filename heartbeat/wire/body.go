package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// A version 1 body has the following fields, in this order. A str is a length byte followed by that many bytes.
// A var is an unsigned LEB128 varint (encoding/binary) of at most 64 bits, in its shortest form. A fix is 8
// bytes, big-endian.
//
//	label   str destination, str sending NIC, str receiving NIC
//	sender  str from, str boot, var start, var gen, fix seq, fix session, fix echo
//	log     var applied, var last index
//	flags   1 byte: bit 0 leaving, bit 1 Raft status follows, bit 2 leader, bit 3 reply wanted, bit 4 disk short,
//	        bit 5 disk full, bit 6 receiving; bits 2 and 3 require bit 1, bit 5 requires bit 4, and bit 7 is zero
//	status  var term (not 0), var heard; present only if bit 1 is set
//	refused count byte, then one str each, in strictly ascending order
//	silent  count byte, then one str each, in strictly ascending order
//	links   count byte, then for each: str peer, str interface, 1 byte state, var age in ms + 1 (0 means never),
//	        and for a routed link, which has bit 7 of the state set, str interface of the peer
//
// Trailing bytes are not allowed. Every heartbeat has exactly one encoding, so decode and encode are inverses
// of each other, except that ages are truncated to whole milliseconds.

const (
	flagLeaving = 1 << iota
	flagRaftStatus
	flagLeads
	flagWantReply
	flagDiskShort
	flagDiskFull
	flagReceiving
	flagsAll = 1<<iota - 1
	// stateRouted is set in the state byte of a routed link.
	stateRouted = 1 << 7
	// maxInterfaceLen is IFNAMSIZ-1 (linux/if.h).
	maxInterfaceLen = 15
	// maxAgeMillis is the largest age in milliseconds that a time.Duration can hold.
	maxAgeMillis = uint64(math.MaxInt64 / int64(time.Millisecond))
)

// linkStates maps the state byte of a link to its state.
var linkStates = [...]heartbeat.LinkState{heartbeat.LinkUp, heartbeat.LinkLate, heartbeat.LinkDead}

// encodeTruncated encodes a heartbeat, omitting list entries until it fits in maxBody. It omits the least
// important entries first, and returns their number.
func encodeTruncated(l Label, b heartbeat.Beat) ([]byte, int, error) {
	omitted := 0
	capLen := func(n, limit int) int {
		if n <= limit {
			return n
		}
		omitted += n - limit
		return limit
	}
	b.Links = b.Links[:capLen(len(b.Links), heartbeat.MaxLinks)]
	b.Refused = b.Refused[:capLen(len(b.Refused), heartbeat.MaxReport)]
	b.Silent = b.Silent[:capLen(len(b.Silent), heartbeat.MaxReport)]
	for {
		body, err := encode(l, b)
		if err != nil {
			return nil, 0, err
		}
		switch {
		case len(body) <= maxBody:
			return body, omitted, nil
		case len(b.Links) > 0:
			b.Links = b.Links[:len(b.Links)-1]
		case len(b.Refused) > 0:
			b.Refused = b.Refused[:len(b.Refused)-1]
		case len(b.Silent) > 0:
			b.Silent = b.Silent[:len(b.Silent)-1]
		default:
			return nil, 0, fmt.Errorf("heartbeat: the message has %d bytes, but the limit is %d", len(body), maxBody)
		}
		omitted++
	}
}

func encode(l Label, b heartbeat.Beat) ([]byte, error) {
	if err := validate(l, b); err != nil {
		return nil, fmt.Errorf("heartbeat: cannot encode a message: %w", err)
	}
	p := make([]byte, 0, 512)
	p = appendStrings(p, string(l.To), l.From, l.At, string(b.From), string(b.Boot))
	p = binary.AppendUvarint(p, b.Start)
	p = binary.AppendUvarint(p, b.Gen)
	p = binary.BigEndian.AppendUint64(p, b.Seq)
	p = binary.BigEndian.AppendUint64(p, b.Session)
	p = binary.BigEndian.AppendUint64(p, b.Echo)
	p = binary.AppendUvarint(p, b.Applied)
	p = binary.AppendUvarint(p, b.LastIndex)
	p = appendFlagsAndRaftStatus(p, l, b)
	for _, names := range [][]ids.Node{b.Refused, b.Silent} {
		p = append(p, byte(len(names)))
		for _, n := range names {
			p = appendStrings(p, string(n))
		}
	}
	p = append(p, byte(len(b.Links)))
	for _, v := range b.Links {
		p = appendStrings(p, string(v.Peer), v.Interface)
		state := byte(slices.Index(linkStates[:], v.State))
		if v.RoutedTo != "" {
			state |= stateRouted
		}
		p = append(p, state)
		age := uint64(0)
		if v.Age >= 0 {
			age = min(uint64(v.Age/time.Millisecond)+1, maxAgeMillis)
		}
		p = binary.AppendUvarint(p, age)
		if v.RoutedTo != "" {
			p = appendStrings(p, v.RoutedTo)
		}
	}
	return p, nil
}

// appendFlagsAndRaftStatus appends the flags byte and, if the heartbeat has one, the Raft status. A heartbeat
// without a status is encoded in the same way by every version of picket.
func appendFlagsAndRaftStatus(p []byte, l Label, b heartbeat.Beat) []byte {
	var flags byte
	for _, f := range []struct {
		on  bool
		bit byte
	}{{b.Leaving, flagLeaving}, {b.Term != 0, flagRaftStatus}, {b.Leads, flagLeads}, {b.Ask, flagWantReply},
		{b.DiskShort, flagDiskShort}, {b.DiskFull, flagDiskFull}, {l.Receiving, flagReceiving}} {
		if f.on {
			flags |= f.bit
		}
	}
	p = append(p, flags)
	if b.Term == 0 {
		return p
	}
	return binary.AppendUvarint(binary.AppendUvarint(p, b.Term), b.Heard)
}

// validate checks the constraints that apply both when encoding and when decoding.
func validate(l Label, b heartbeat.Beat) error {
	err := errors.Join(
		ids.CheckName("destination", string(l.To)),
		CheckInterface(l.From), CheckInterface(l.At),
		ids.CheckName("sender", string(b.From)),
		ids.CheckBoot(b.Boot),
		validatePeerList("refused", b.Refused),
		validatePeerList("silent", b.Silent),
	)
	if b.Term == 0 && b.Word != (heartbeat.Word{}) {
		err = errors.Join(err, errors.New("the heartbeat has Raft flags but no Raft term"))
	}
	if b.DiskFull && !b.DiskShort {
		err = errors.Join(err, errors.New("DiskFull is set but DiskShort is not"))
	}
	if len(b.Links) > heartbeat.MaxLinks {
		err = errors.Join(err, fmt.Errorf("%d links given, but the limit is %d", len(b.Links), heartbeat.MaxLinks))
	}
	for _, v := range b.Links {
		if !slices.Contains(linkStates[:], v.State) {
			err = errors.Join(err, fmt.Errorf("unknown link state %q", v.State))
		}
		err = errors.Join(err, ids.CheckName("peer", string(v.Peer)), CheckInterface(v.Interface))
		if v.RoutedTo != "" {
			err = errors.Join(err, CheckInterface(v.RoutedTo))
		}
	}
	return err
}

func validatePeerList(what string, names []ids.Node) error {
	if len(names) > heartbeat.MaxReport {
		return fmt.Errorf("%d %s peers given, but the limit is %d", len(names), what, heartbeat.MaxReport)
	}
	for i, n := range names {
		if err := ids.CheckName(what+" peer", string(n)); err != nil {
			return err
		}
		if i > 0 && names[i-1] >= n {
			return fmt.Errorf("%s peers are not sorted or not unique at %q", what, n)
		}
	}
	return nil
}

// CheckInterface returns an error if name is not a valid interface name. A valid name has 1 to 15 printable
// ASCII characters other than space, '/' and ':', and is not "." or "..". This is the rule of dev_valid_name in
// the kernel's net/core/dev.c, restricted to ASCII.
func CheckInterface(name string) error {
	if name == "" || len(name) > maxInterfaceLen || name == "." || name == ".." {
		return fmt.Errorf("interface name %q must have 1 to %d characters", name[:min(len(name), 40)], maxInterfaceLen)
	}
	for _, c := range []byte(name) {
		if c <= ' ' || c > '~' || c == '/' || c == ':' {
			return fmt.Errorf("interface name %q contains the invalid character %q", name, c)
		}
	}
	return nil
}

func appendStrings(p []byte, all ...string) []byte {
	for _, s := range all {
		p = append(p, byte(len(s)))
		p = append(p, s...)
	}
	return p
}

var errMalformed = errors.New("malformed heartbeat body")

// bodyReader reads the fields of a body. After the first failure, all of its methods return zero values.
type bodyReader struct {
	rest   []byte
	failed bool
}

func (r *bodyReader) next(n int) []byte {
	if r.failed || n < 0 || n > len(r.rest) {
		r.failed = true
		return nil
	}
	out := r.rest[:n]
	r.rest = r.rest[n:]
	return out
}

func (r *bodyReader) byte() byte {
	if b := r.next(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *bodyReader) string() string { return string(r.next(int(r.byte()))) }

func (r *bodyReader) fixed64() uint64 {
	if b := r.next(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (r *bodyReader) varint() uint64 {
	if r.failed {
		return 0
	}
	v, n := binary.Uvarint(r.rest)
	// A final zero byte means that the varint is not in its shortest form.
	if n <= 0 || (n > 1 && r.rest[n-1] == 0) {
		r.failed = true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *bodyReader) count(limit int) int {
	n := int(r.byte())
	if n > limit {
		r.failed = true
	}
	if r.failed {
		return 0
	}
	return n
}

func (r *bodyReader) names() []ids.Node {
	n := r.count(heartbeat.MaxReport)
	if n == 0 {
		return nil
	}
	out := make([]ids.Node, 0, n)
	for range n {
		out = append(out, ids.Node(r.string()))
	}
	return out
}

func decode(body []byte) (Label, heartbeat.Beat, error) {
	r := &bodyReader{rest: body}
	l := Label{To: ids.Node(r.string()), From: r.string(), At: r.string()}
	b := heartbeat.Beat{From: ids.Node(r.string()), Boot: ids.Boot(r.string())}
	b.Start, b.Gen = r.varint(), r.varint()
	b.Seq, b.Session, b.Echo = r.fixed64(), r.fixed64(), r.fixed64()
	b.Applied, b.LastIndex = r.varint(), r.varint()
	flags := r.byte()
	b.Leaving, b.Leads, b.Ask = flags&flagLeaving != 0, flags&flagLeads != 0, flags&flagWantReply != 0
	b.DiskShort, b.DiskFull = flags&flagDiskShort != 0, flags&flagDiskFull != 0
	l.Receiving = flags&flagReceiving != 0
	if flags&flagRaftStatus != 0 {
		b.Term, b.Heard = r.varint(), r.varint()
		r.failed = r.failed || b.Term == 0
	}
	b.Refused, b.Silent = r.names(), r.names()
	b.Links = r.links()
	if r.failed || len(r.rest) != 0 || flags&^flagsAll != 0 {
		return Label{}, heartbeat.Beat{}, errMalformed
	}
	if err := validate(l, b); err != nil {
		return Label{}, heartbeat.Beat{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return l, b, nil
}

func (r *bodyReader) links() []heartbeat.LinkView {
	n := r.count(heartbeat.MaxLinks)
	if n == 0 {
		return nil
	}
	out := make([]heartbeat.LinkView, 0, n)
	for range n {
		v := heartbeat.LinkView{Peer: ids.Node(r.string()), Interface: r.string(), Age: -1}
		state, age := int(r.byte()), r.varint()
		if state&stateRouted != 0 {
			state, v.RoutedTo = state&^stateRouted, r.string()
			r.failed = r.failed || v.RoutedTo == ""
		}
		if state >= len(linkStates) || age > maxAgeMillis {
			r.failed = true
			return nil
		}
		v.State = linkStates[state]
		if age > 0 {
			v.Age = time.Duration(age-1) * time.Millisecond
		}
		out = append(out, v)
	}
	return out
}
