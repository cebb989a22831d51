package convert

import (
	"net/netip"
	"time"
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

// Reasons is the former name of [ReasonTable].
//
// Deprecated: Use [ReasonTable] instead.
func Reasons(pairs ...string) map[string]string { return ReasonTable(pairs...) }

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

// Unique is the former name of [UniqueName].
//
// Deprecated: Use [UniqueName] instead.
func Unique(name string, used map[string]bool) string { return UniqueName(name, used) }

// Duration is the former name of [ParseDuration].
//
// Deprecated: Use [ParseDuration] instead.
func Duration(s string) (time.Duration, bool) { return ParseDuration(s) }

// Time is the former name of [FormatDuration].
//
// Deprecated: Use [FormatDuration] instead.
func Time(d time.Duration) string { return FormatDuration(d) }

// Map is the former name of [FlowMap].
//
// Deprecated: Use [FlowMap] instead.
func Map(pairs ...Pair) string { return FlowMap(pairs...) }

// OnDRBD is the former name of [IsDRBDDevice].
//
// Deprecated: Use [IsDRBDDevice] instead.
func OnDRBD(device string) bool { return IsDRBDDevice(device) }
