package ocf

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

// redisInfoScript runs INFO with the client, the socket and the password that the agent heartbeat:redis uses. It tries twice,
// because the agent disconnects all clients when it changes the source of replication.
const redisInfoScript = `config=/etc/redis/redis.conf
[ -f /etc/redis.conf ] && config=/etc/redis.conf
password=$(sed -n 's/^\s*requirepass\s*//p' "${OCF_RESKEY_config-$config}" | tail -n 1)
[ -z "$password" ] || export REDISCLI_AUTH=$password
info() { "${OCF_RESKEY_client_bin-/usr/bin/redis-cli}" -s "${OCF_RESKEY_rundir-/var/run/redis}/${OCF_RESKEY_socket_name-redis.sock}" info; }
info || info`

// redisServer implements server for the agent heartbeat:redis.
type redisServer struct{ r *replica }

func (s redisServer) readInfo(ctx context.Context) (record, error) {
	info, err := s.r.runClient(ctx, redisInfoScript)
	if err == nil && info["role"] == "" { // The client exits with 0 after an error reply.
		err = errors.New("the server refuses the command INFO")
	}
	return info, err
}

func (s redisServer) readPosition(ctx context.Context) (position, error) {
	info, err := s.readInfo(ctx)
	if err == nil && info.number("loading") != 0 {
		err = errors.New("the server is loading its data")
	}
	return redisPosition(info), err
}

func (s redisServer) readLogEnd(ctx context.Context) (position, error) { return s.readPosition(ctx) }

func (s redisServer) readLink(ctx context.Context, primary ids.Node) (link, error) {
	if slices.ContainsFunc(s.r.opt.Params, func(p state.Param) bool { return p.Name == "tunnel_port_map" && p.Value != "" }) {
		primary = "" // The replica connects to the local end of a tunnel.
	}
	info, err := s.readInfo(ctx)
	return redisLink(info, primary), err
}

// lacks also considers the replicas outside the in-sync set, because Redis can restart with an old dump or with none, and
// would then overwrite them. An offset continues across a promotion, but the replication ID does not.
func (redisServer) lacks(own, other position, isOtherInSync bool) bool {
	isNew := own.Empty && own.Offset == 0
	otherHas := func(history string) bool {
		return history != "" && (history == other.History || history == other.Previous)
	}
	isAncestor := otherHas(own.History) || own.Unwritten && otherHas(own.Previous)
	isComparable := isOtherInSync || isAncestor || isNew && !other.Empty
	return isComparable && own.compare(other) < 0
}

// redisPosition returns the position that the output of INFO shows.
func redisPosition(info record) position {
	p := position{History: info["master_replid"], Offset: info.number("master_repl_offset"), Writable: info["role"] == "master"}
	if branch := info.number("second_repl_offset"); branch > 0 { // It is the first offset of the current history, or -1.
		p.Previous, p.Unwritten = info["master_replid2"], branch > p.Offset
	}
	p.LosesOffset = info.number("aof_enabled") != 0
	p.Empty = info.number("loading") == 0 && info.number("number_of_libraries") == 0
	for _, value := range info {
		if strings.HasPrefix(value, "keys=") { // INFO lists only the databases that have keys.
			p.Empty = false
		}
	}
	return p
}

// redisLink returns the state of replication that the output of INFO shows.
func redisLink(info record, primary ids.Node) link {
	l := link{receiving: info["master_link_status"] == "up", received: redisPosition(info)}
	switch host := info["master_host"]; {
	case !l.receiving:
		l.fault = replicationFault{"the replica's link to the primary is down; see the log of Redis on that node", true}
	case primary != "" && !strings.EqualFold(host, string(primary)):
		l.fault.reason = fmt.Sprintf("the replica replicates from %s instead of %s; run REPLICAOF on that node", process.SanitizeLine(host), primary)
	}
	return l
}
