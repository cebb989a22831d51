package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// serving is a primary as it was at its last look, for Answer.
type serving struct {
	site
	epoch   ids.Epoch
	senders map[ids.Node]sender
}

// offer is what a primary tells a standby.
type offer struct {
	Epoch    ids.Epoch           `json:"epoch"`
	System   string              `json:"system"`
	Port     string              `json:"port"`
	Password string              `json:"password"`
	Timeline int64               `json:"timeline"`
	Ends     map[int64]int64     `json:"ends"`
	Made     map[int64]ids.Epoch `json:"made"`
	Settings settings            `json:"settings"`
	Rules    map[string][]string `json:"rules"`
	// Connected says that the standby which asks gets WAL.
	Connected bool `json:"connected"`

	// host is the first address at which the standby has found the primary; why says what is wrong if there is none.
	host, why string
}

// The questions of a standby: for an offer, and for the size of the data before it is copied.
const (
	askOffer = "offer"
	askSize  = "size"
)

// Answer answers the other nodes of the group. All questions but askReceived are for the primary on the owner.
func (d *Database) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	s, v := d.serving.Load(), d.cluster.View()
	switch {
	case from == "" || v.Node(from).Name == "":
		return "", 0, errors.New("only nodes of the group may send this request")
	case slices.Equal(args, []string{askReceived}):
		out, err := d.answerReceived(ctx, from, v)
		return out, 0, err
	case s == nil || v.Owner != v.Self || v.Epoch != s.epoch || !v.Node(v.Self).Complete:
		return "", 0, errors.New("this node is not the primary")
	case len(args) == 2 && args[0] == askWALDigest:
		digest, err := s.walDigest(ctx, number(args[1]))
		return digest, 0, err
	case slices.Equal(args, []string{askSize}):
		// Before version 16 pg_rewind takes the timeline of the last checkpoint for the primary's.
		size, err := s.checkpoint(ctx, "sum(pg_database_size(oid)) from pg_database")
		return strconv.FormatInt(size, 10), 0, err
	}
	o := offer{Epoch: s.epoch, System: s.rec.System, Made: s.rec.Made, Connected: s.senders[from].connected, Rules: map[string][]string{}}
	o.Timeline, o.Ends = s.timeline()
	mine, err := readIn(s.etc, confFile)
	if err == nil {
		o.Password, err = s.password()
	}
	if err == nil {
		_, o.Port, err = s.socket()
	}
	all := maps.Clone(s.own).read(mine)
	o.Settings = settings{}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(limits)), inherited) {
		o.Settings[name] = all[name]
		if number(s.control.limits[name]) > number(all[name]) {
			o.Settings[name] = s.control.limits[name]
		}
	}
	for name := range access(v) {
		text, e := readIn(s.etc, name)
		o.Rules[name], err = append([]string{}, rules(text)...), cmp.Or(err, e)
	}
	if err != nil {
		return "", 0, err
	}
	b, err := json.Marshal(o)
	return string(b), 0, err
}

// dialTime is how long a link may take to show that it leads to the primary. The server's own connection does not
// heed connect_timeout, so it is given one address.
const dialTime = 700 * time.Millisecond

// fetch asks the owner for its offer, and with search looks for a link over which it can be streamed from.
func fetch(ctx context.Context, c resources.Cluster, v resources.View, search bool) (*offer, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*answerTime)
	defer cancel()
	out, err := c.Ask(ctx, v.Owner, askOffer)
	if err != nil {
		return nil, err
	}
	o, err := decode[offer]([]byte(out))
	if err != nil {
		return nil, err
	}
	if !search {
		return &o, nil
	}
	o.why = "port " + o.Port + " of " + string(v.Owner) + " is not reachable over any link"
	for _, a := range v.Node(v.Owner).Addrs {
		err := o.knock(ctx, a)
		if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
			o.why = string(v.Owner) + " reports: " + e.Message
		} else if err == nil {
			o.host, o.why = a.String(), ""
			break
		}
	}
	return &o, nil
}

func (o *offer) knock(ctx context.Context, a netip.Addr) error {
	conf, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d user=%s password=none replication=true", a, number(o.Port), remoteRole))
	if err != nil {
		return err
	}
	dead := error(nil) // a link that has not answered is not tried again without TLS
	conf.Password, conf.DialFunc = o.Password, func(ctx context.Context, network, addr string) (c net.Conn, err error) {
		if dead == nil {
			c, dead = (&net.Dialer{Timeout: dialTime}).DialContext(ctx, network, addr)
		}
		return c, dead
	}
	c, err := pgconn.ConnectConfig(ctx, conf)
	if err != nil {
		return err
	}
	return c.Close(ctx)
}

// Server settings for connections to the primary. A WAL sender that is terminated sends its last message with a blocking
// write, during which wal_sender_timeout does not apply. If the peer is unreachable or frozen, only tcp_user_timeout ends
// that write, and until then the sender keeps its slot and can block every checkpoint. The timeout also applies to a peer
// that has stopped reading, so a resynchronization, which may wait for a slow disk, gets more time.
const (
	standbyOptions = "-cwal_sender_timeout=5s -ctcp_user_timeout=15s"
	resyncOptions  = "-ctcp_user_timeout=60s"
)

// source returns the connection string with which PostgreSQL's programs reach the primary. Both ends give up a dead link.
func (o *offer) source(etc, serverOptions string, more ...string) string {
	return strings.Join(append([]string{
		fmt.Sprintf("host=%s port=%d user=%s passfile=%s/%s", o.host, number(o.Port), remoteRole, etc, passwordFile),
		"keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000",
		"options='" + serverOptions + "'",
	}, more...), " ")
}

// What keeps a copy from following its primary.
const (
	whyAhead  = "it has writes that the primary has not got"
	whyAstray = "it is on a timeline that the primary does not come from"
)

// parts says why a copy cannot follow that has replayed a timeline up to a position; "" if it can. Two promotions take the
// same number if the second has not heard of the first, and PostgreSQL does not tell those timelines apart.
func (o *offer) parts(r record, timeline, position int64) (why string, ahead int64) {
	end, ancestor := o.Ends[timeline]
	switch maker := o.Made[timeline]; {
	case maker != 0 && maker != cmp.Or(r.Made[timeline], r.Epoch), !ancestor && timeline != o.Timeline:
		return whyAstray, 0
	case ancestor && position > end:
		return whyAhead, position - end
	}
	return "", 0
}
