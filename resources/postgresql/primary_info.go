package postgresql

import (
	"cmp"
	"context"
	"crypto/tls"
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
	"github.com/picket-ha/picket/resources/internal/neterr"
	"github.com/picket-ha/picket/resources/process"
)

// primarySnapshot is the state of the primary at its last Tend, for use by Answer.
type primarySnapshot struct {
	diskState
	epoch   ids.Epoch
	senders map[ids.Node]walSender
	end     walMark
	slotErr error
	listen  listenPlan
}

// primaryInfo is what a primary tells a standby that wants to follow it. Timeline and Ends are the results of
// readTimelineHistory, Made and Settings are as in replicaRecord, and Rules holds the access rules by file
// name.
type primaryInfo struct {
	Epoch    ids.Epoch           `json:"epoch"`
	System   string              `json:"system"`
	Port     string              `json:"port"`
	Password string              `json:"password"`
	Timeline int64               `json:"timeline"`
	Ends     map[int64]int64     `json:"ends"`
	Made     map[int64]ids.Epoch `json:"made"`
	Settings settings            `json:"settings"`
	Rules    map[string][]string `json:"rules"`
	// Connected is set if the requesting standby is receiving WAL.
	Connected bool `json:"connected"`
	// SlotError is why the requesting standby has no replication slot, if its creation has failed.
	SlotError string `json:"slot_error,omitempty"`
	// NextPort is the port in the primary's files, if they set one. It differs from Port until a pending restart.
	NextPort string `json:"next_port,omitempty"`
	// Tablespaces lists the locations of the primary's tablespaces.
	Tablespaces []string `json:"tablespaces,omitempty"`
	// NestedTablespace is the result of nestedTablespace.
	NestedTablespace string `json:"nested_tablespace,omitempty"`
	// End is the end of the primary's WAL, and AsyncFlushed is how far each asynchronous replica has received it.
	End          walMark            `json:"end,omitzero"`
	AsyncFlushed map[ids.Node]int64 `json:"async_flushed,omitempty"`
	// ChannelBinding says how the standby must protect its connections; see bindingRequired.
	ChannelBinding string `json:"channel_binding,omitempty"`
	// Networks lists the networks that the user has chosen for the primary. It is empty if those are all networks.
	Networks []netip.Prefix `json:"networks,omitempty"`

	// host is the first address at which the standby reached the primary. If it reached none, unreachableReason
	// holds the cause. The standby fills in both.
	host, unreachableReason string
}

// The requests with which a standby asks for a primaryInfo, and for the size of the data before a resync.
const (
	requestPrimaryInfo = "offer"
	requestSize        = "size"
)

// answerReplicationRequest handles the requests between a primary and its standbys. Only the primary on the owner
// answers them, except for requestReceived, which is addressed to standbys.
func (d *Database) answerReplicationRequest(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	s, v := d.inSync.snapshot.Load(), d.cluster.View()
	switch {
	case from == "" || v.Node(from).Name == "":
		return "", 0, errors.New("only nodes of the group may send this request")
	case slices.Equal(args, []string{requestReceived}):
		out, err := d.answerReceivedWALRequest(ctx, from, v)
		return out, 0, err
	case s == nil || v.Owner != v.Self || v.Epoch != s.epoch || !v.Node(v.Self).Complete:
		return "", 0, errors.New("this node is not the primary")
	case len(args) == 2 && args[0] == requestWALDigest:
		digest, err := s.walDigest(ctx, parseInt(args[1]))
		return digest, 0, err
	case slices.Equal(args, []string{requestSize}):
		// Make a checkpoint first, because before version 16 pg_rewind takes the primary's timeline from its
		// last checkpoint.
		size, err := s.checkpointAndSelect(ctx, "sum(pg_database_size(oid)) from pg_database")
		return strconv.FormatInt(size, 10), 0, err
	}
	o := primaryInfo{
		Epoch: s.epoch, System: s.rec.System, Made: s.rec.Made, Tablespaces: s.tablespaceLocations(), NestedTablespace: s.nestedTablespace(),
		Connected: s.senders[from].connected, Rules: map[string][]string{}, End: s.end, AsyncFlushed: map[ids.Node]int64{},
	}
	if _, hasSlot := s.senders[from]; !hasSlot && s.slotErr != nil {
		o.SlotError = s.slotErr.Error()
	}
	for n, sender := range s.asyncSenders(v) {
		o.AsyncFlushed[n] = sender.flushed
	}
	o.Timeline, o.Ends = s.readTimelineHistory()
	var err error
	if o.Password, err = s.readPassword(); err == nil {
		_, o.Port, err = s.socketDirAndPort()
	}
	// A standby keeps what it inherits, so it must not inherit a parameter that can be removed from the cluster configuration.
	own := s.files.values()
	maps.Copy(own, requiredSettings(own, s.rec.Settings, s.MaxLoss, 0))
	o.Settings = settings{}
	for _, name := range inheritedSettings {
		o.Settings[name] = own[name]
	}
	o.Settings["port"], o.NextPort = o.Port, s.localSettings["port"]
	if list, isChosen := s.addressesForStandbys(); isChosen {
		o.Settings[listenParameter] = list
	}
	if o.ChannelBinding = s.channelBinding(); !wildcardAddress.MatchString(s.listen.value) && slices.ContainsFunc(s.listen.networks, isExternal) {
		o.Networks = s.listen.networks
	}
	for name, value := range s.standbyLimits() {
		o.Settings[name] = strconv.FormatInt(value, 10)
	}
	for _, name := range []string{hbaFile, identFile} {
		text, e := readFileIn(s.accessRulesFile(name))
		o.Rules[name], err = append([]string{}, parseRules(text)...), cmp.Or(err, e)
		if name == hbaFile && !d.isValidHBA(ctx, &s.diskState, text) {
			delete(o.Rules, name) // The standbys keep the rules that they have copied earlier.
		}
	}
	if err != nil {
		return "", 0, err
	}
	b, err := json.Marshal(o)
	return string(b), 0, err
}

// dialTimeout limits the test of whether a link leads to the primary. picket selects a single address because
// the server's replication connection ignores connect_timeout.
const dialTimeout = 700 * time.Millisecond

// fetchPrimaryInfo requests the primaryInfo from the owner. If findAddress is set, it also searches for a link
// over which the standby can stream.
func fetchPrimaryInfo(ctx context.Context, c resources.Cluster, v resources.View, findAddress bool) (*primaryInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*queryTimeout)
	defer cancel()
	out, err := c.Ask(ctx, v.Owner, requestPrimaryInfo)
	if err != nil {
		return nil, err
	}
	o, err := decodeJSON[primaryInfo]([]byte(out))
	if err != nil {
		return nil, err
	}
	if !findAddress {
		return &o, nil
	}
	if o.SlotError != "" { // Neither streaming nor a base backup would work.
		o.unreachableReason = string(v.Owner) + " cannot create the standby's replication slot: " + o.SlotError
		return &o, nil
	}
	o.unreachableReason = "port " + o.Port + " of " + string(v.Owner) + " is not reachable over any link"
	addrs := v.Node(v.Owner).Addrs
	for i, a := range addrs {
		end, _ := ctx.Deadline()
		ctx, cancel := context.WithTimeout(ctx, time.Until(end)/time.Duration(len(addrs)-i))
		defer cancel()
		c, err := o.connect(ctx, a.String(), "replication=true")
		if err == nil {
			isSound := len(addrs) == 1 || carriesLargePackets(ctx, c)
			_ = c.Close(ctx)
			if isSound || o.host == "" {
				o.host, o.unreachableReason = a.String(), ""
			}
			if isSound {
				break
			}
		} else if o.host != "" {
			continue
		} else if e, ok := errors.AsType[*pgconn.PgError](err); ok {
			o.unreachableReason = string(v.Owner) + " reports: " + e.Message
		} else if e, ok := errors.AsType[*net.OpError](err); (!ok || e.Op != "dial") && ctx.Err() == nil {
			o.unreachableReason = "cannot verify the server at " + a.String() + ": " + process.SanitizeLine(neterr.StripVaryingDetails(cmp.Or(errors.Unwrap(err), err)).Error())
		}
	}
	return &o, nil
}

// carriesLargePackets asks for a reply of about 30 KiB. A link with a wrong MTU allows a login, but no replication.
func carriesLargePackets(ctx context.Context, c *pgconn.PgConn) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	err := c.Exec(ctx, "SHOW ALL").Close()
	return err == nil || sqlState(err) != ""
}

// tryConnection opens and closes a connection to the primary.
func (o *primaryInfo) tryConnection(ctx context.Context, host, target string) error {
	c, err := o.connect(ctx, host, target)
	if err != nil {
		return err
	}
	return c.Close(ctx)
}

// connect opens a connection to the primary at the given address. target ends the connection string.
func (o *primaryInfo) connect(ctx context.Context, host, target string) (*pgconn.PgConn, error) {
	conf, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d user=%s password=none %s", host, parseInt(o.Port), remoteRole, target))
	if err != nil {
		return nil, err
	}
	conf.RequireAuth = "!password,!md5" // An impostor could ask for the password itself.
	if o.ChannelBinding != "" {
		conf.TLSConfig, conf.Fallbacks, conf.ChannelBinding = &tls.Config{InsecureSkipVerify: true}, nil, o.ChannelBinding
	}
	dialErr := error(nil) // If a link does not respond, skip the second attempt without TLS.
	conf.Password, conf.DialFunc = o.Password, func(ctx context.Context, network, addr string) (c net.Conn, err error) {
		if dialErr == nil {
			c, dialErr = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
		}
		return c, dialErr
	}
	return pgconn.ConnectConfig(ctx, conf)
}

// Server settings for connections to the primary. A WAL sender that is terminated sends its last message with a blocking
// write, during which wal_sender_timeout does not apply. If the peer is unreachable or frozen, only tcp_user_timeout ends
// that write, and until then the sender keeps its slot and can block every checkpoint. The timeout also applies to a peer
// that has stopped reading, so a resynchronization, which may wait for a slow disk, gets more time.
const (
	standbyOptions = "-cwal_sender_timeout=5s -ctcp_user_timeout=15s"
	resyncOptions  = "-ctcp_user_timeout=60s"
)

// connString returns the connection string with which PostgreSQL's programs reach the primary. It makes both
// ends abandon a dead link.
func (o *primaryInfo) connString(etc, serverOptions string, more ...string) string {
	return strings.Join(slices.Concat([]string{
		fmt.Sprintf("host=%s port=%d user=%s passfile=%s/%s", o.host, parseInt(o.Port), remoteRole, etc, passwordFile),
		"keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000",
		"options='" + serverOptions + "'",
	}, o.tlsOptions(), more), " ")
}

// divergence explains why a standby that has replayed the given timeline up to position cannot follow the
// primary, or returns causeNone if it can. With causeAhead, ahead is the number of WAL bytes that the primary lacks.
//
// It also compares the epochs that created the timeline. Two promotions choose the same timeline number if the
// second does not know of the first, and PostgreSQL cannot distinguish those timelines.
func (o *primaryInfo) divergence(r replicaRecord, timeline, position int64) (cause resyncCause, ahead int64) {
	end, ancestor := o.Ends[timeline]
	switch creator := o.Made[timeline]; {
	case creator != 0 && creator != cmp.Or(r.Made[timeline], r.Epoch), !ancestor && timeline != o.Timeline:
		return causeDiverged, 0
	case ancestor && position > end:
		return causeAhead, position - end
	}
	return causeNone, 0
}
