package watchdog

import (
	"context"
	"time"
)

// HandOn is the former name of [Device.PrepareHandover].
//
// Deprecated: Use [Device.PrepareHandover] instead.
func (d *Device) HandOn() int { return d.PrepareHandover() }

// Look is the former name of [Device.Select].
//
// Deprecated: Use [Device.Select] instead.
func (d *Device) Look(want string) (Candidate, []Candidate, error) { return d.Select(want) }

// Best is the former name of [Device.SelectFor].
//
// Deprecated: Use [Device.SelectFor] instead.
func (d *Device) Best(s Settings) (Candidate, []Candidate, error) { return d.SelectFor(s) }

// Virtual is the former name of [Device.VirtualReason].
//
// Deprecated: Use [Device.VirtualReason] instead.
func (d *Device) Virtual() string { return d.VirtualReason() }

// Soft is the former name of [Candidate.IsSoftware].
//
// Deprecated: Use [Candidate.IsSoftware] instead.
func (c Candidate) Soft() bool { return c.IsSoftware() }

// Emulated is the former name of [Candidate.IsEmulated].
//
// Deprecated: Use [Candidate.IsEmulated] instead.
func (c Candidate) Emulated() bool { return c.IsEmulated() }

// Usable is the former name of [Candidate.CheckUsable].
//
// Deprecated: Use [Candidate.CheckUsable] instead.
func (c Candidate) Usable(timeout time.Duration, self int) error { return c.CheckUsable(timeout, self) }

// Resets is the former name of [Candidate.TimeoutsUntilReset].
//
// Deprecated: Use [Candidate.TimeoutsUntilReset] instead.
func (c Candidate) Resets() (int, bool) { return c.TimeoutsUntilReset() }

// MagicClose is the former name of [Held.HasMagicClose].
//
// Deprecated: Use [Held.HasMagicClose] instead.
func (h Held) MagicClose() bool { return h.HasMagicClose() }

// Why is the former name of [Virtual.Reason].
//
// Deprecated: Use [Virtual.Reason] instead.
func (v Virtual) Why() string { return v.Reason() }

// Safe is the former name of [Systemd.CheckSettings].
//
// Deprecated: Use [Systemd.CheckSettings] instead.
func (s Systemd) Safe() error { return s.CheckSettings() }

// Dead is the former name of [Fake.HasReset].
//
// Deprecated: Use [Fake.HasReset] instead.
func (f *Fake) Dead() bool { return f.HasReset() }

// Keep is the former name of [Fake.SetDuplicateHeld].
//
// Deprecated: Use [Fake.SetDuplicateHeld] instead.
func (f *Fake) Keep(held bool) { f.SetDuplicateHeld(held) }

// Held is the former name of [Device.Status].
//
// Deprecated: Use [Device.Status] instead.
func (d *Device) Held() Held { return d.Status() }

// DryRun is the former name of [Device.DryRunCopy].
//
// Deprecated: Use [Device.DryRunCopy] instead.
func (d *Device) DryRun() *Device { return d.DryRunCopy() }

// FeedDisarming is the former name of [Device.FeedWithMagicChar].
//
// Deprecated: Use [Device.FeedWithMagicChar] instead.
func (d *Device) FeedDisarming() error { return d.FeedWithMagicChar() }

// MagicClose is the former name of [Candidate.MagicCloseSupport].
//
// Deprecated: Use [Candidate.MagicCloseSupport] instead.
func (c Candidate) MagicClose() (bool, bool) { return c.MagicCloseSupport() }

// Kill is the former name of [Fake.SimulateProcessExit].
//
// Deprecated: Use [Fake.SimulateProcessExit] instead.
func (f *Fake) Kill() { f.SimulateProcessExit() }

// ReadSystemd is the former name of [System.ReadSystemdSettings].
//
// Deprecated: Use [System.ReadSystemdSettings] instead.
func (s System) ReadSystemd(ctx context.Context) Systemd { return s.ReadSystemdSettings(ctx) }
