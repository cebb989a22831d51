package bmcsim

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/bougou/go-ipmi/pkg/bmc"
	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/types"
)

// OverflowPolicy determines what a full event log does with a new entry.
type OverflowPolicy int

// Overflow policies.
const (
	OverflowRefuse   OverflowPolicy = iota // reject the entry with completion code C4h
	OverflowWrap                           // drop the oldest entry; IDs keep increasing
	OverflowReuse                          // drop the oldest entry and give its ID to the new one
	OverflowRenumber                       // drop the oldest entry and renumber all entries from 1
)

// Log is a system event log (IPMI 2.0 section 31). It represents the BMC's flash memory, so a new BMC that is
// given the same Log has all of its entries. The zero Log holds 512 entries. Set the exported fields before
// using it.
type Log struct {
	Capacity int
	WhenFull OverflowPolicy
	// NotFoundCode is the completion code for a request for a missing entry. The default is CBh.
	NotFoundCode uint8
	// ZeroNext, if not nil, reports whether the BMC returns 0 as the ID of the entry after id, as some firmware
	// does. last is true if id is the last entry.
	ZeroNext func(id uint16, last bool) bool
	// BeforeCommand, if not nil, is called before each event log command. It may call the Log's methods.
	BeforeCommand func()

	mu        sync.Mutex
	entries   [][16]byte
	lastID    uint16
	generated uint32
	overflow  bool
}

func (l *Log) capacity() int { return cmp.Or(l.Capacity, 512) }

// Entries returns a copy of the entries, oldest first.
func (l *Log) Entries() [][16]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries)
}

// Clear empties the log and restarts the IDs at 1.
func (l *Log) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries, l.lastID, l.overflow = nil, 0, false
}

// AddFillerEvents adds n high-temperature events with timestamps one second apart.
func (l *Log) AddFillerEvents(n int) {
	for range n {
		l.mu.Lock()
		l.generated++
		e := [16]byte{2: 0x02, 7: 0x20, 9: 0x04, 10: 0x01, 11: 0x30, 12: 0x01, 13: 0x07, 14: 0xff, 15: 0xff}
		binary.LittleEndian.PutUint32(e[3:], 1_700_000_000+l.generated)
		l.mu.Unlock()
		l.Add(e)
	}
}

// Add appends an entry and returns its ID, or 0 if the log is full and rejects it.
func (l *Log) Add(e [16]byte) uint16 {
	l.mu.Lock()
	defer l.mu.Unlock()
	full := len(l.entries) >= l.capacity()
	if full && l.WhenFull == OverflowRefuse {
		l.overflow = true
		return 0
	}
	l.lastID = l.lastID%0xfffe + 1
	if full && l.WhenFull == OverflowReuse {
		l.lastID = entryID(l.entries[0])
	}
	if full {
		l.entries = l.entries[1:]
	}
	binary.LittleEndian.PutUint16(e[:], l.lastID)
	l.entries = append(l.entries, e)
	if full && l.WhenFull == OverflowRenumber {
		for i := range l.entries {
			binary.LittleEndian.PutUint16(l.entries[i][:], uint16(i+1))
		}
	}
	return entryID(l.entries[len(l.entries)-1])
}

func entryID(e [16]byte) uint16 { return binary.LittleEndian.Uint16(e[:]) }

// registerEventLog registers the event log commands, each with its required privilege level (IPMI 2.0 appendix
// G) and minimum request length.
func (b *BMC) registerEventLog(reg *handlers.Registry) {
	l := b.opt.Log
	add := func(c types.Command, level bmc.PrivilegeLevel, minLen int, f func([]byte) ([]byte, types.CompletionCode)) {
		reg.RegisterFunc(c, func(_ context.Context, h *handlers.HandlerContext, req []byte) ([]byte, types.CompletionCode, error) {
			switch {
			case h.Session == nil || h.Session.PrivilegeLevel < level:
				return nil, types.CodeInsufficientPrivilege, nil
			case len(req) < minLen:
				return nil, types.CodeRequestDataTruncated, nil
			case l.BeforeCommand != nil:
				l.BeforeCommand()
			}
			data, code := f(req)
			return data, code, nil
		})
	}
	add(types.CommandGetSELInfo, bmc.PrivilegeLevelUser, 0, l.handleGetInfo)
	add(types.CommandGetSELEntry, bmc.PrivilegeLevelUser, 6, l.handleGetEntry)
	add(types.CommandAddSELEntry, bmc.PrivilegeLevelOperator, 16, b.handleAddEntry)
	add(types.CommandReserveSEL, bmc.PrivilegeLevelUser, 0, func([]byte) ([]byte, types.CompletionCode) {
		return []byte{1, 0}, types.CodeOK
	})
	add(types.CommandClearSEL, bmc.PrivilegeLevelOperator, 6, func(req []byte) ([]byte, types.CompletionCode) {
		if string(req[2:6]) == "CLR\xaa" {
			l.Clear()
		}
		return []byte{1}, types.CodeOK // erasure completed
	})
}

// handleGetInfo handles Get SEL Info (section 31.2). It reports the times of the last addition and erasure as
// unspecified.
func (l *Log) handleGetInfo([]byte) ([]byte, types.CompletionCode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := binary.LittleEndian.AppendUint16([]byte{0x51}, uint16(len(l.entries)))
	out = binary.LittleEndian.AppendUint16(out, uint16(min(16*(l.capacity()-len(l.entries)), 0xffff)))
	flags := byte(0x02) // Reserve SEL is supported
	if l.overflow {
		flags |= 0x80
	}
	return append(append(out, slices.Repeat([]byte{0xff}, 8)...), flags), types.CodeOK
}

// handleGetEntry handles Get SEL Entry (section 31.5). It always returns the whole entry.
func (l *Log) handleGetEntry(req []byte) ([]byte, types.CompletionCode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := binary.LittleEndian.Uint16(req[2:])
	i := slices.IndexFunc(l.entries, func(e [16]byte) bool { return id == 0 || entryID(e) == id })
	if id == 0xffff {
		i = len(l.entries) - 1
	}
	if i < 0 {
		return nil, types.CompletionCode(cmp.Or(l.NotFoundCode, 0xcb))
	}
	next := uint16(0xffff)
	if i+1 < len(l.entries) {
		next = entryID(l.entries[i+1])
	}
	if l.ZeroNext != nil && l.ZeroNext(entryID(l.entries[i]), next == 0xffff) {
		next = 0
	}
	return append(binary.LittleEndian.AppendUint16(nil, next), l.entries[i][:]...), types.CodeOK
}

// handleAddEntry handles Add SEL Entry (section 31.6).
func (b *BMC) handleAddEntry(req []byte) ([]byte, types.CompletionCode) {
	f, e, id := b.Faults(), [16]byte(req), uint16(0xffff)
	if e[2] < 0xe0 || f.StampEntries {
		binary.LittleEndian.PutUint32(e[3:], uint32(time.Now().Unix()))
	}
	switch {
	case f.RefuseEntries != 0:
		return nil, types.CompletionCode(f.RefuseEntries)
	case f.ForgetEntries:
	case f.LateEntries > 0:
		time.AfterFunc(f.LateEntries, func() { b.opt.Log.Add(e) })
	default:
		if id = b.opt.Log.Add(e); id == 0 {
			return nil, types.CodeOutOfSpace
		}
		if f.DoubleEntries {
			b.opt.Log.Add(e)
		}
	}
	return binary.LittleEndian.AppendUint16(nil, id), types.CodeOK
}
