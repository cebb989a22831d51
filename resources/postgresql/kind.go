// Package postgresql implements the postgresql resource type for Debian's PostgreSQL packages. It runs the
// primary on the group's owner, and streaming standbys on the group's other nodes. DESIGN.md explains why no
// acknowledged write is lost.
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
	// minVersion is the first PostgreSQL version in which a standby can change its primary without a restart,
	// and in which the WAL that a slot retains can be limited.
	minVersion      = 13
	defaultInterval = 500 * time.Millisecond
)

// options holds the settings from the cluster configuration, as stored in the Raft log.
type options struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	MaxLoss int64  `json:"max_loss,omitempty"`
}

// Kind describes the postgresql resource type.
var Kind = kind.Kind{
	Name:     kindName,
	Keys:     []string{"max_loss"},
	Read:     parseConfigEntry,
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

// parseConfigEntry implements kind.Kind.Read.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	const example = "the version and cluster name as shown by pg_lsclusters, such as 15/main"
	var o options
	for f := range e.Own {
		if f.Name == "max_loss" {
			s, ok := e.Text(f, "max_loss", "0, or a size such as 16MB")
			if o.MaxLoss = parseBytes(s); ok && o.MaxLoss < 0 {
				e.Fail(f.Pos(), "write 0, or a size such as 512kB, 16MB or 1GB", "max_loss is '%s', which is not a valid size",
					clusterfile.TruncateAndSanitize(s))
			}
			continue
		}
		s, ok := e.Text(f, kindName, example)
		m := clusterName.FindStringSubmatch(s)
		if m == nil {
			if ok {
				e.Fail(f.Pos(), "write "+example, "'%s' is not the name of a PostgreSQL cluster", clusterfile.TruncateAndSanitize(s))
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

// maxLossCaveat describes what an in-sync standby may lack because of max_loss.
func maxLossCaveat(c state.ResourceConfig) string {
	var o options
	if c.Other.DecodeOptions(&o) != nil || o.MaxLoss == 0 {
		return ""
	}
	return "except for up to " + state.FormatBytes(o.MaxLoss) + " (max_loss)"
}

// parseBytes parses a size as PostgreSQL does, with 1024 bytes per kB. It returns -1 if s is invalid.
func parseBytes(s string) int64 {
	m := byteCount.FindStringSubmatch(s)
	if m == nil {
		return -1
	}
	n, _ := strconv.ParseInt(m[1], 10, 64)
	return n << map[string]int{"K": 10, "M": 20, "G": 30}[strings.ToUpper(m[2])]
}

// Unit returns the name of the systemd unit that would run the same PostgreSQL cluster as c, or "" if c is of
// another kind.
func Unit(c state.ResourceConfig) string {
	var o options
	if c.Kind() != kindName || c.Other.DecodeOptions(&o) != nil {
		return ""
	}
	return o.unit()
}

func (o options) unit() string { return fmt.Sprintf("postgresql@%d-%s.service", o.Version, o.Name) }

// isPrimaryRunning reports whether a primary is running on this node that picket manages or that contains data.
func isPrimaryRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	p, err := newInstanceConfig(c, on)
	if err != nil {
		return false, err
	}
	d := &Database{diskState: diskState{instanceConfig: p}}
	if err := d.load(ctx); err != nil {
		return false, err
	}
	return d.isRunningPrimary() && (d.isManaged() || !d.hasNoUserData()), nil
}
