package config

import (
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// This file holds what picket knows about programs from their names.

// directDiskPrograms are name prefixes of programs that use disks, addresses or virtual machines directly. A
// reservation on the group's file system does not prevent the previous active node from using those.
var directDiskPrograms = []string{
	"filesystem", "lvm", "zfs", "drbd", "mdraid", "raid", "iscsi", "scst", "tgt", "virtualdomain", "libvirt", "qemu", "vdo",
}

// statefulPrograms are prefixes of the unit, script and agent names of programs that store data.
var statefulPrograms = []string{
	"postgres", "pgsql", "mysql", "mariadb", "galera", "oracle", "oralsnr", "db2", "sybase", "informix", "sap", "mongod",
	"redis", "valkey", "etcd", "consul", "influx", "clickhouse", "elasticsearch", "opensearch", "cassandra", "couchdb", "neo4j",
	"rabbitmq", "kafka", "zookeeper", "minio", "slapd", "openldap", "nfs", "exportfs", "samba", "smb", "dovecot", "cyrus",
	"postfix", "exim", "gitlab", "prometheus", "victoria", "mssql", "cockroach", "firebird", "vault", "gitea", "forgejo", "jenkins",
	"couchbase", "scylla", "keydb", "activemq", "dirsrv",
}

// kernelNFSServers are the names under which the kernel's NFS server is started, and kernelNFSPrograms adds its helpers.
var (
	kernelNFSServers  = []string{"nfs-server", "nfs-kernel-server", "nfsserver"}
	kernelNFSPrograms = append([]string{"nfsdcld", "nfs-mountd", "nfs-idmapd", "nfsnotify"}, kernelNFSServers...)
)

// statelessPrograms are the complete names of programs that keep no data and act only on the requests that reach them.
var statelessPrograms = []string{
	"haproxy", "nginx", "openresty", "apache", "apache2", "httpd", "lighttpd", "caddy", "traefik", "envoy", "pound", "varnish", "hitch",
	"stunnel", "stunnel4", "squid", "tinyproxy", "pgbouncer", "mysqlrouter", "mysql-proxy", "memcached", "ldirectord", "ipvsadm",
	"unbound", "dnsdist", "pdns-recursor", "kresd", "consul-template",
	"dummy", "delay", "ping", "ethmonitor", "mailto", "route", "ipsrcaddr", // OCF agents
}

// IsStateless reports whether a resource is known to do no harm if it runs on two nodes.
func IsStateless(r *state.ResourceConfig) bool {
	name := programName(r)
	isExporter := strings.HasSuffix(name, "exporter") // of Prometheus metrics
	return slices.Contains(statelessPrograms, name) || isExporter
}

// storesData reports whether a resource is known to write persistent data.
func storesData(r *state.ResourceConfig) bool {
	return r.IsStorage() || usesDiskDirectly(r) || statefulProgram(r) != ""
}

// statefulProgram returns the prefix by which a resource is known as a program that stores data, or "".
func statefulProgram(r *state.ResourceConfig) string {
	if IsStateless(r) {
		return ""
	}
	for _, prefix := range statefulPrograms {
		if strings.HasPrefix(programName(r), prefix) || strings.HasPrefix(imageName(r), prefix) {
			return prefix
		}
	}
	return ""
}

// imageName returns the last part of the image that a container agent runs, or "".
func imageName(r *state.ResourceConfig) string {
	if r.OCF != nil {
		if i := slices.IndexFunc(r.OCF.Params, func(p state.Param) bool { return p.Name == "image" }); i >= 0 {
			return strings.ToLower(path.Base(r.OCF.Params[i].Value))
		}
	}
	return ""
}

// usesDiskDirectly reports whether a resource is known to use a device of its own or to be one of
// directDiskPrograms.
func usesDiskDirectly(r *state.ResourceConfig) bool {
	return r.Device() != "" || programNameHasPrefix(r, directDiskPrograms)
}

// programNameHasPrefix reports whether the name of a resource's program starts with one of the prefixes.
func programNameHasPrefix(r *state.ResourceConfig, prefixes []string) bool {
	name := programName(r)
	return slices.ContainsFunc(prefixes, func(s string) bool { return strings.HasPrefix(name, s) })
}

// programName returns the name of a resource's unit, script or agent in lowercase, without the instance and suffix of a service unit.
func programName(r *state.ResourceConfig) string {
	name := ""
	switch {
	case r.Systemd != nil:
		name, _, _ = strings.Cut(strings.TrimSuffix(r.Systemd.Unit, ".service"), "@")
	case r.Script != nil:
		name = path.Base(r.Script.Path)
	case r.OCF != nil:
		name = r.OCF.Agent
	}
	return strings.ToLower(name)
}
