package state

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
)

// ChecksumVersion identifies the definition of Checksum. Nodes compare only checksums of the same version, so any change to
// the definition needs a new number.
const ChecksumVersion = 1

// Checksum returns a hash of everything in the state that decides which node may run a resource. Nodes compare
// it to detect that their states have diverged. Unlike Digest, it names each field that it covers, so a new
// field or a reworded message does not change it between versions.
func (s *State) Checksum() string {
	h := sha256.New()
	line := func(values ...any) { fmt.Fprintln(h, values...) }
	line(s.Index, s.Revision, s.Format, s.Witness, len(s.Config.Source))
	_, _ = io.WriteString(h, s.Config.Source) // Writing to a hash cannot fail.
	for i := range s.Nodes {
		n := &s.Nodes[i]
		line("node", n.Name, n.Admitted, n.Key, n.Up.Boot, n.Up.Gen, n.Session, n.Leaving, n.Left, n.Standby, n.Maintenance, n.Quarantined, n.MarkedBoots)
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		line("group", g.Name, g.Owner.Node, g.Owner.Boot, g.Owner.Gen, uint64(g.Epoch), uint64(g.LastEpoch), g.Phase, g.Stopped, g.Unmanaged, g.MoveTo)
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		line("fence", f.ID, f.Target.Node, f.Target.Boot, f.Begun, f.Confirmed)
	}
	for i := range s.Replicas {
		r := &s.Replicas[i]
		line("replica", r.Resource, r.Complete, r.Version, r.Accepted)
	}
	if d := s.Drain; !d.IsZero() {
		line("drain", d.Node, d.Entry, d.SuspendedFor, d.Returned)
	}
	return hex.EncodeToString(h.Sum(nil))
}
