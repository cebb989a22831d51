package meter

// Follow is the former name of [Start].
//
// Deprecated: Use [Start] instead.
func Follow(read func() uint64, step uint64) *Meter { return Start(read, step) }

// Moves is the former name of [Meter.IsProgressing].
//
// Deprecated: Use [Meter.IsProgressing] instead.
func (m *Meter) Moves() bool { return m.IsProgressing() }

// Busy is the former name of [WriteStep].
//
// Deprecated: Use [WriteStep] instead.
const Busy = WriteStep

// More is the former name of [Grace.ShouldExtend].
//
// Deprecated: Use [Grace.ShouldExtend] instead.
func (g *Grace) More(m *Meter) bool { return g.ShouldExtend(m) }

// End is the former name of [Grace.Reset].
//
// Deprecated: Use [Grace.Reset] instead.
func (g *Grace) End() { g.Reset() }

// Writes is the former name of [WriteCounter].
//
// Deprecated: Use [WriteCounter] instead.
func Writes(processes func() []int) func() uint64 { return WriteCounter(processes) }
