// Package postgresql keeps a cluster of Debian's PostgreSQL on each node of a group: the primary on the owner, standbys
// that stream from it on the others. DESIGN.md says why no acknowledged write is lost, and has the traps.
package postgresql

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

const (
	kindName = "postgresql"
	// minVersion is the first version that takes another primary without a restart, and can bound a slot.
	minVersion      = 13
	defaultInterval = 500 * time.Millisecond
)

// options are what the log keeps of an entry.
type options struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	MaxLoss int64  `json:"max_loss,omitempty"`
}

// Kind is a cluster of PostgreSQL with a copy on each node.
var Kind = kind.Kind{
	Name:     kindName,
	Keys:     []string{"max_loss"},
	Read:     readEntry,
	Running:  isPrimaryRunning,
	Programs: true,
	Adjusts:  true,
	Caveat:   maxLossCaveat,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		p, err := newInstanceConfig(c, on)
		return &Database{diskState: diskState{instanceConfig: p}, cluster: on.Cluster, trackers: map[ids.Node]*standbyTracker{}}, err
	},
}

var (
	clusterName = regexp.MustCompile(`^([1-9][0-9]{0,2})/(\w[\w.-]{0,39})$`)
	byteCount   = regexp.MustCompile(`^([0-9]{1,9}) ?(?:([kKMG])i?)?B?$`)
)

func readEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	const example = "the version and cluster name as shown by pg_lsclusters, such as 15/main"
	var o options
	for f := range e.Own {
		if f.Name == "max_loss" {
			s, ok := e.Text(f, "max_loss", "0, or a size such as 16MB")
			if o.MaxLoss = parseBytes(s); ok && o.MaxLoss < 0 {
				e.Fail(f.Pos(), "write 0, or a size such as 512kB, 16MB or 1GB", "max_loss is '%s', which is not a valid size",
					clusterfile.Clip(s))
			}
			continue
		}
		s, ok := e.Text(f, kindName, example)
		m := clusterName.FindStringSubmatch(s)
		if m == nil {
			if ok {
				e.Fail(f.Pos(), "write "+example, "'%s' is not the name of a PostgreSQL cluster", clusterfile.Clip(s))
			}
			continue
		}
		o.Version, _ = strconv.Atoi(m[1])
		o.Name, res.ID = m[2], ids.Resource(kindName+":"+s)
		if o.Version < minVersion {
			e.Fail(f.Pos(), "upgrade it with pg_upgradecluster", "PostgreSQL %d is too old (picket requires version %d or later)",
				o.Version, minVersion)
		}
	}
	res.Other, res.Copies = state.NewOther(kindName, o), state.Promoted
	if res.Monitor == 0 {
		res.Monitor = defaultInterval
	}
}

// maxLossCaveat is what max_loss lets a standby lack.
func maxLossCaveat(c state.ResourceConfig) string {
	var o options
	if c.Other.DecodeOptions(&o) != nil || o.MaxLoss == 0 {
		return ""
	}
	return "except for up to " + state.FormatBytes(o.MaxLoss) + " (max_loss)"
}

// parseBytes reads a size as PostgreSQL does, with 1024 bytes to a kB; -1 for what is none.
func parseBytes(s string) int64 {
	m := byteCount.FindStringSubmatch(s)
	if m == nil {
		return -1
	}
	n, _ := strconv.ParseInt(m[1], 10, 64)
	return n << map[string]int{"K": 10, "M": 20, "G": 30}[strings.ToUpper(m[2])]
}

// Unit is the unit of systemd that runs the same cluster as a resource of this kind; "" for another kind.
func Unit(c state.ResourceConfig) string {
	var o options
	if c.Kind() != kindName || c.Other.DecodeOptions(&o) != nil {
		return ""
	}
	return o.unit()
}

func (o options) unit() string { return fmt.Sprintf("postgresql@%d-%s.service", o.Version, o.Name) }

// isPrimaryRunning reports whether the primary is here, with data.
func isPrimaryRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	p, err := newInstanceConfig(c, on)
	if err != nil {
		return false, err
	}
	d := &Database{diskState: diskState{instanceConfig: p}}
	if err := d.load(ctx); err != nil {
		return false, err
	}
	return d.isRunningPrimary() && (d.isManaged() || !d.isEmpty()), nil
}
