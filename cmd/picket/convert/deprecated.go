package convert

import (
	"net/netip"
	"time"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// Lacks is the former name of [Result.HasLosses].
//
// Deprecated: Use [Result.HasLosses] instead.
func (r Result) Lacks() bool { return r.HasLosses() }

// Next is the former name of [Result.MigrationSteps].
//
// Deprecated: Use [Result.MigrationSteps] instead.
func (r Result) Next() []string { return r.MigrationSteps() }

// NoTakeover is the former name of [Result.FencingWarning].
//
// Deprecated: Use [Result.FencingWarning] instead.
func (r Result) NoTakeover() string { return r.FencingWarning() }

// Single is the former name of [Ping.IsSingleHost].
//
// Deprecated: Use [Ping.IsSingleHost] instead.
func (p Ping) Single() bool { return p.IsSingleHost() }

// Replacement is the former name of [StonithRemedy].
//
// Deprecated: Use [StonithRemedy] instead.
func Replacement(kind string) string { return StonithRemedy(kind) }

// Place is the former name of [Finding.Location].
//
// Deprecated: Use [Finding.Location] instead.
func (f Finding) Place() string { return f.Location() }

// Named is the former name of [Log.NoteRenamedNode].
//
// Deprecated: Use [Log.NoteRenamedNode] instead.
func (l *Log) Named(file string, line int, host string, name string) {
	l.NoteRenamedNode(file, line, host, name)
}

// Unfenced is the former name of [Log.NoteUnfencedNodes].
//
// Deprecated: Use [Log.NoteUnfencedNodes] instead.
func (l *Log) Unfenced(file string, unfenced int, total int) {
	l.NoteUnfencedNodes(file, unfenced, total)
}

// Witness is the former name of [Log.NoteMissingWitness].
//
// Deprecated: Use [Log.NoteMissingWitness] instead.
func (l *Log) Witness(file string, extraRemedy string) { l.NoteMissingWitness(file, extraRemedy) }

// Unpromoted is the former name of [Log.NoteUnmanagedDRBD].
//
// Deprecated: Use [Log.NoteUnmanagedDRBD] instead.
func (l *Log) Unpromoted(file string, line int, device string) {
	l.NoteUnmanagedDRBD(file, line, device)
}

// PingAddr is the former name of [Log.ParsePingAddr].
//
// Deprecated: Use [Log.ParsePingAddr] instead.
func (l *Log) PingAddr(file string, line int, label string, host string) (netip.Addr, bool) {
	return l.ParsePingAddr(file, line, label, host)
}

// Number is the former name of [Log.SourceLine].
//
// Deprecated: Use [Log.SourceLine] instead.
func (l *Log) Number(file string, line int) int { return l.SourceLine(file, line) }

// ThirdVote is the former name of [WitnessRemedy].
//
// Deprecated: Use [WitnessRemedy] instead.
const ThirdVote = WitnessRemedy

// Reasons is the former name of [ReasonsByKeyword].
//
// Deprecated: Use [ReasonsByKeyword] instead.
func Reasons(pairs ...string) map[string]string { return ReasonsByKeyword(pairs...) }

// Runs is the former name of [Resource.IsImported].
//
// Deprecated: Use [Resource.IsImported] instead.
func (r Resource) Runs() bool { return r.IsImported() }

// Show is the former name of [Printable].
//
// Deprecated: Use [Printable] instead.
func Show(s string) string { return Printable(s) }

// Long is the former name of [PrintableN].
//
// Deprecated: Use [PrintableN] instead.
func Long(s string, n int) string { return PrintableN(s, n) }

// List is the former name of [JoinAnd].
//
// Deprecated: Use [JoinAnd] instead.
func List(words []string) string { return JoinAnd(words) }

// Word is the former name of [IsPlainWord].
//
// Deprecated: Use [IsPlainWord] instead.
func Word(s string) bool { return IsPlainWord(s) }

// Name is the former name of [SanitizeName].
//
// Deprecated: Use [SanitizeName] instead.
func Name(s string) string { return SanitizeName(s) }

// Names is the former name of [NodeNames].
//
// Deprecated: Use [NodeNames] instead.
func Names(hosts []string) []string { return NodeNames(hosts) }

// Unique is the former name of [ReserveUniqueName].
//
// Deprecated: Use [ReserveUniqueName] instead.
func Unique(name string, used map[string]bool) string { return ReserveUniqueName(name, used) }

// Duration is the former name of [ParseDuration].
//
// Deprecated: Use [ParseDuration] instead.
func Duration(s string) (time.Duration, bool) { return ParseDuration(s) }

// Time is the former name of [FormatDuration].
//
// Deprecated: Use [FormatDuration] instead.
func Time(d time.Duration) string { return FormatDuration(d) }

// Map is the former name of [YAMLFlowMap].
//
// Deprecated: Use [YAMLFlowMap] instead.
func Map(pairs ...Pair) string { return YAMLFlowMap(pairs...) }

// OnDRBD is the former name of [IsDRBDDevice].
//
// Deprecated: Use [IsDRBDDevice] instead.
func OnDRBD(device string) bool { return IsDRBDDevice(device) }

// PingHost is the former name of [SingleHostPing].
//
// Deprecated: Use [SingleHostPing] instead.
func PingHost(a netip.Addr) Ping { return SingleHostPing(a) }

// Pingable is the former name of [IsValidPingTarget].
//
// Deprecated: Use [IsValidPingTarget] instead.
func Pingable(a netip.Addr) bool { return IsValidPingTarget(a) }

// PasswordFile is the former name of [BMCPasswordPath].
//
// Deprecated: Use [BMCPasswordPath] instead.
func PasswordFile(node string) string { return BMCPasswordPath(node) }

// Fence is the former name of [BMC.FenceDeviceKeys].
//
// Deprecated: Use [BMC.FenceDeviceKeys] instead.
func (c BMC) Fence(node string) []Pair { return c.FenceDeviceKeys(node) }

// Valid is the former name of [BMC.IsSafeUnquoted].
//
// Deprecated: Use [BMC.IsSafeUnquoted] instead.
func (c BMC) Valid() bool { return c.IsSafeUnquoted() }

// Unreadable is the former name of [Log.FailUnreadable].
//
// Deprecated: Use [Log.FailUnreadable] instead.
func (l *Log) Unreadable(file string, e *plaintext.Error) { l.FailUnreadable(file, e) }

// Lost is the former name of [Log.NoteLost].
//
// Deprecated: Use [Log.NoteLost] instead.
func (l *Log) Lost(file string, line int, fix string, format string, args ...any) {
	l.NoteLost(file, line, fix, format, args...)
}

// Unsafe is the former name of [Log.NoteUnsafe].
//
// Deprecated: Use [Log.NoteUnsafe] instead.
func (l *Log) Unsafe(file string, line int, fix string, format string, args ...any) {
	l.NoteUnsafe(file, line, fix, format, args...)
}

// Todo is the former name of [Log.NoteTodo].
//
// Deprecated: Use [Log.NoteTodo] instead.
func (l *Log) Todo(file string, line int, fix string, format string, args ...any) {
	l.NoteTodo(file, line, fix, format, args...)
}

// Mapped is the former name of [Log.NoteMapped].
//
// Deprecated: Use [Log.NoteMapped] instead.
func (l *Log) Mapped(file string, line int, fix string, format string, args ...any) {
	l.NoteMapped(file, line, fix, format, args...)
}

// Dropped is the former name of [Log.NoteDropped].
//
// Deprecated: Use [Log.NoteDropped] instead.
func (l *Log) Dropped(file string, line int, fix string, format string, args ...any) {
	l.NoteDropped(file, line, fix, format, args...)
}

// Sorted is the former name of [Log.SortedFindings].
//
// Deprecated: Use [Log.SortedFindings] instead.
func (l *Log) Sorted() []Finding { return l.SortedFindings() }

// DRBD is the former name of [Log.ConvertDRBD].
//
// Deprecated: Use [Log.ConvertDRBD] instead.
func (l *Log) DRBD(file string, line int, name string) Resource {
	return l.ConvertDRBD(file, line, name)
}

// Address is the former name of [Log.ConvertVirtualIP].
//
// Deprecated: Use [Log.ConvertVirtualIP] instead.
func (l *Log) Address(file string, line int, a netip.Addr, bits int, iface string, resolvedBy string) Resource {
	return l.ConvertVirtualIP(file, line, a, bits, iface, resolvedBy)
}

// Mount is the former name of [Log.ConvertMount].
//
// Deprecated: Use [Log.ConvertMount] instead.
func (l *Log) Mount(file string, line int, original Mount) (Resource, Mount, bool) {
	return l.ConvertMount(file, line, original)
}

// Read is the former name of [Log.ExtractConfigText].
//
// Deprecated: Use [Log.ExtractConfigText] instead.
func (l *Log) Read(file string, name string, data []byte) (Text, bool) {
	return l.ExtractConfigText(file, name, data)
}

// Promoted is the former name of [ReplicatedResource].
//
// Deprecated: Use [ReplicatedResource] instead.
func Promoted(kind string, name string) Resource { return ReplicatedResource(kind, name) }

// Omitted is the former name of [OmittedResource].
//
// Deprecated: Use [OmittedResource] instead.
func Omitted(reason string) Resource { return OmittedResource(reason) }

// Unit is the former name of [SystemdResource].
//
// Deprecated: Use [SystemdResource] instead.
func Unit(unit string) Resource { return SystemdResource(unit) }

// MaskBits is the former name of [ParsePrefixLength].
//
// Deprecated: Use [ParsePrefixLength] instead.
func MaskBits(s string, a netip.Addr) (int, bool) { return ParsePrefixLength(s, a) }

// Scalar is the former name of [YAMLScalar].
//
// Deprecated: Use [YAMLScalar] instead.
func Scalar(s string) string { return YAMLScalar(s) }
