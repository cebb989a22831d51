//go:build integration && slow

package e2e

import (
	"testing"
)

// TestPromotedRedis checks promotion and failover with the agent redis.
func TestPromotedRedis(t *testing.T) {
	const cli = "redis-cli -s /run/redis/redis.sock "
	testPromotableAgent(t, promotableAgent{
		requiredFiles: []string{"/usr/lib/ocf/resource.d/heartbeat/redis", "/usr/bin/redis-server"},
		entry:         "ocf: heartbeat:redis, params: {config: /var/lib/redis/redis.conf}",
		dataDir:       "/var/lib/redis",
		prepare: func(string) string {
			return `chown redis /var/lib/redis; printf '%s\n' 'dir /var/lib/redis' 'protected-mode no' 'save ""' \
				'replicaof no-such-master 6379' 'repl-diskless-sync-delay 0' >/var/lib/redis/redis.conf`
		},
		primaryCheck: cli + "role | grep -qx master",
		write:        cli + "set n $N | grep -qx OK",
		read:         cli + "get n",
		kill:         "kill -9 $(cat /run/redis/redis-server.pid)",
		restart:      cli + "replicaof no-such-master 6379; " + cli + "config set replica-read-only no; " + cli + "flushall",
	})
}

// TestPromotedPgsql checks promotion and failover with the agent pgsql.
func TestPromotedPgsql(t *testing.T) {
	p := postgresAgent("pgsql", "rep_mode: sync, node_list: node1 node2, master_ip: "+storeAddr+", pgctl: "+agentPgBin+"/pg_ctl, "+
		"psql: "+agentPgBin+"/psql, socketdir: /tmp, tmpdir: "+agentPgHome+"/tmp, logfile: "+agentPgHome+"/log, restore_command: 'false'",
		"install -d -o postgres "+agentPgHome+"/tmp; runuser -u postgres touch "+agentPgHome+"/tmp/recovery.conf "+agentPgHome+"/tmp/rep_mode.conf")
	p.lossless, p.refusal = true, "You have to remove"
	// A start that began before maintenance mode may have created standby.signal in the old directory.
	p.repair = agentPgBaseBackup(storeAddr) + "runuser -u postgres touch " + agentPgData + "/standby.signal; rm " + agentPgHome + "/tmp/PGSQL.lock"
	testPromotableAgent(t, p)
}

// TestPromotedPAF checks promotion and failover with the PAF agent pgsqlms.
func TestPromotedPAF(t *testing.T) {
	const follow = `echo "primary_conninfo = 'host=` + storeAddr + ` application_name=$(uname -n)'" >` + agentPgData + "/postgresql.auto.conf"
	// A demoted primary still has the virtual IP. Streaming from itself would hide that it reports too early a position.
	const rejectSelf = "sed -i '1i host replication postgres " + storeAddr + "/32 reject' " + agentPgData + "/pg_hba.conf"
	p := postgresAgent("pgsqlms", "bindir: "+agentPgBin+", pghost: /tmp", follow+"; "+rejectSelf)
	p.refusal, p.repairOnlyAfterCrash, p.comparesReplicas = "has probably crashed", true, true
	p.repair = agentPgBaseBackup(storeAddr) + follow
	p.abort = agentPgAs + "/pg_ctl -D " + agentPgData + " -m immediate stop"
	testPromotableAgent(t, p)
}

// TestPromotedMariaDB checks promotion and failover with the agent mariadb.
func TestPromotedMariaDB(t *testing.T) {
	const home = "/var/lib/misc" // The lab needs a directory that exists on this computer.
	const sql = "mariadb --no-defaults -S /var/lib/misc/socket -uroot -Nse "
	testPromotableAgent(t, promotableAgent{
		requiredFiles: []string{"/usr/lib/ocf/resource.d/heartbeat/mariadb", "/usr/sbin/mariadbd", "/usr/bin/mariadb", "/usr/bin/bc"},
		entry: "ocf: heartbeat:mariadb, params: {binary: /usr/sbin/mariadbd, client_binary: /usr/bin/mariadb, config: /var/lib/misc/my.cnf, " +
			"datadir: /var/lib/misc/data, user: root, group: root, log: /var/lib/misc/log, pid: /var/lib/misc/pid, socket: /var/lib/misc/socket, " +
			"node_list: node1 node2, replication_user: repl, replication_passwd: {file: /etc/picket/replication_passwd}}",
		dataDir: home,
		prepare: func(node string) string {
			return `(umask 077; echo secret >/etc/picket/replication_passwd)
				printf '%s\n' '[mysqld]' user=root server-id=` + node[len("node"):] + ` log-bin=binlog relay-log=relay log-slave-updates \
					read-only skip-name-resolve tmpdir=/var/lib/misc innodb-log-file-size=4M innodb-buffer-pool-size=16M >/var/lib/misc/my.cnf
				echo "FLUSH PRIVILEGES;
					CREATE USER repl@'%' IDENTIFIED BY 'secret', repl@localhost IDENTIFIED BY 'secret';
					GRANT SUPER, READ_ONLY ADMIN, REPLICATION SLAVE, BINLOG MONITOR, SLAVE MONITOR, PROCESS, RELOAD ON *.* TO repl@'%', repl@localhost;
					CREATE DATABASE app;
					CREATE TABLE app.t (n INT PRIMARY KEY);" >/var/lib/misc/users.sql
				mariadb-install-db --defaults-file=/var/lib/misc/my.cnf --datadir=/var/lib/misc/data --skip-log-bin --skip-test-db \
					--auth-root-authentication-method=normal --extra-file=/var/lib/misc/users.sql`
		},
		primaryCheck: sql + "'SELECT @@read_only' | grep -qx 0",
		write:        sql + `"INSERT INTO app.t VALUES ($N)"`,
		read:         sql + "'SELECT MAX(n) FROM app.t'",
		kill:         "kill -9 $(cat /var/lib/misc/pid)",
		stall:        sql + "'STOP SLAVE'",
		resume:       sql + "'START SLAVE'",

		mayRestart:       true,
		tiesAtFirstStart: true,
	})
}
