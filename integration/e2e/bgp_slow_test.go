//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/harness/bgptest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// The tests in this file cover the tables in docs/how-to/bgp.md.

func TestBGPWithFRR(t *testing.T) { testBGP(t, bgptest.FRR) }

// routingDaemon is a routing daemon with shell commands that misconfigure it while it runs.
type routingDaemon struct {
	bgptest.Daemon
	dropExports, removeBGP, staticRoute, gracefulRestart, withoutBFD string
}

func forEachRoutingDaemon(t *testing.T, test func(*testing.T, routingDaemon)) {
	t.Parallel()
	bird := func(edit string) string {
		return fmt.Sprintf("sed -i '%s' %s && birdc configure", edit, bgptest.BIRD.Config)
	}
	frr := func(commands ...string) string {
		return `R=$(ip route show default | cut -d' ' -f3); vtysh -c configure -c "` + strings.Join(commands, `" -c "`) + `"`
	}
	const instance, reset = "router bgp 65001", "do clear bgp *"
	for name, d := range map[string]routingDaemon{
		"BIRD": {
			Daemon:          bgptest.BIRD,
			dropExports:     bird(`s/export where [^;]*/export none/`),
			removeBGP:       bird(`/^protocol bgp/,$d`),
			staticRoute:     bird(`s/export where [^;]*/export all/; $a protocol static { ipv4; route 192.0.2.80/32 blackhole; }`),
			gracefulRestart: bird(`s/restart off/restart on/`),
			withoutBFD:      bird(`s/bfd on/bfd off/`),
		},
		"FRR": {
			Daemon:          bgptest.FRR,
			dropExports:     frr(instance, "address-family ipv4 unicast", "neighbor $R route-map NOTHING out"),
			removeBGP:       frr("no " + instance),
			staticRoute:     frr(instance, "no bgp network import-check", "address-family ipv4 unicast", "network 192.0.2.80/32"),
			gracefulRestart: frr(instance, "no bgp graceful-restart-disable", "bgp graceful-restart", reset),
			withoutBFD:      frr(instance, "no neighbor $R bfd", "neighbor $R timers 60 180", reset),
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, d) })
	}
}

// signal returns a shell command that sends a signal to the daemon.
func (d routingDaemon) signal(name string) string {
	return fmt.Sprintf("kill -%s $(cat %s)", name, d.PIDFile)
}

// kill ends the daemon on node if it is running. Its next start uses the published configuration again.
func (d routingDaemon) kill(s *scenario, node string) {
	s.Helper()
	if s.isProcessAlive(node, d.PIDFile) {
		s.runOn(node, "sh", "-c", d.signal("KILL"))
	}
	s.pollUntil("the routing daemon has exited", func() bool { return !s.isProcessAlive(node, d.PIDFile) })
}

// dryRunBGP returns the output of a dry run of the published configuration, on one line.
func (s *scenario) dryRunBGP() string {
	s.Helper()
	s.writeEtc(s.owner, "bgp.yaml", bgpClusterFile(s.T))
	out, err := s.Picket(s.ctx, s.owner, "apply", "--dry-run", "/etc/picket/bgp.yaml")
	s.must(err)
	return strings.Join(strings.Fields(out.Stdout+out.Stderr), " ")
}

// awaitText waits until the result of get contains want.
func (s *scenario) awaitText(get func() string, want string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		if got := get(); !strings.Contains(got, want) {
			return fmt.Sprintf("%q is missing from: %s", want, got), nil
		}
		return "", nil
	}))
}

// TestBGPDaemonFaults checks that a fault of the active node's routing daemon fails the health check and then the restart,
// and that the group moves without fencing.
func TestBGPDaemonFaults(t *testing.T) {
	forEachRoutingDaemon(t, func(t *testing.T, d routingDaemon) {
		bc := newBGPCluster(t, d.Daemon, bgpClusterFile(t))
		for _, c := range []struct {
			name, fault, message string
			applyWarns           bool
		}{
			{"killed", d.signal("KILL"), "no routing daemon is running", true},
			{"export filter", d.dropExports, "does not advertise", false},
			{"BGP is not configured", d.removeBGP, "no session is configured", true},
			{"hung", d.signal("STOP"), "did not respond in time", true},
		} {
			bc.run(c.name, func(s *scenario) {
				s.runOn(s.owner, "sh", "-c", c.fault)
				s.awaitRoutedFailover()
				s.awaitText(s.eventLog, c.message)
				if c.applyWarns {
					s.awaitText(s.dryRunBGP, c.message)
				}
				s.Log(s.eventLog())
				s.assertNoFencing()
				d.kill(s, s.owner)
			})
		}
	})
}

// TestBGPApplyWarnings checks that picket apply warns of each setting that can leave the router with a route to the wrong
// node, and of none in the published files.
func TestBGPApplyWarnings(t *testing.T) {
	forEachRoutingDaemon(t, func(t *testing.T, d routingDaemon) {
		bc := newBGPCluster(t, d.Daemon, bgpClusterFile(t))
		for warning, mistake := range map[string]string{
			"uses graceful restart": d.gracefulRestart, "has no BFD": d.withoutBFD, "remove the static route": d.staticRoute,
		} {
			bc.run(warning, func(s *scenario) {
				if out := s.dryRunBGP(); strings.Contains(out, "bgp.md") {
					s.Errorf("the published files cause a warning: %s", out)
				}
				standby := s.otherMembers()[0]
				s.runOn(standby, "sh", "-c", mistake)
				s.awaitText(s.dryRunBGP, warning)
				d.kill(s, standby)
			})
		}
	})
}

// TestBGPAddressExpiry checks the routes of a cluster without fence devices.
func TestBGPAddressExpiry(t *testing.T) {
	forEachRoutingDaemon(t, func(t *testing.T, d routingDaemon) {
		_, resources, _ := strings.Cut(bgpClusterFile(t), "resources:\n")
		bc := newBGPCluster(t, d.Daemon, expiryClusterFile(resources))
		bc.run("extensions do not withdraw the routes", func(s *scenario) {
			withdrawals := func() string {
				return s.runOn(netlab.Router, "sh", "-c", "birdc show protocols all | grep 'Import withdraws'")
			}
			before := withdrawals()
			s.assertRunsOnFor(s.owner, watchPeriod)
			if after := withdrawals(); after != before {
				s.Errorf("the router's counters have changed from\n%sto\n%s", before, after)
			}
		})
		bc.run("picket is killed", func(s *scenario) {
			s.must(s.Lab.Kill(s.ctx, s.owner))
			s.awaitRoutedFailover()
			s.must(bgptest.CheckSessions(s.ctx, s.Cluster))
		})
		bc.run("picket hangs", func(s *scenario) {
			s.must(s.Lab.PauseDaemon(s.ctx, s.owner))
			s.awaitRoutedFailover()
			s.must(bgptest.CheckSessions(s.ctx, s.Cluster))
			s.resumeOwner()
		})
		bc.run("the node is disconnected", func(s *scenario) {
			s.isolate(s.owner, netlab.Both)
			s.awaitRoutedFailover()
		})
	})
}

// TestBGPLostSessions checks where the group runs when the router ends its sessions.
func TestBGPLostSessions(t *testing.T) {
	file := bgpClusterFile(t)
	bc := newBGPCluster(t, bgptest.BIRD, file)
	sessions := func(s *scenario, action, pattern string) { s.runOn(netlab.Router, "birdc", action, `"`+pattern+`"`) }
	bc.run("a node without an IPv6 session is avoided", func(s *scenario) {
		next, last := s.otherMembers()[0], s.otherMembers()[1]
		sessions(s, "disable", next+"_v6")
		defer sessions(s, "enable", "node*")
		s.awaitText(s.dryRunBGP, "no established BGP session for IPv6")
		s.awaitStatusWithin(settleTimeout, "the node is reported", func(st cluster.Status) bool { return hasCondition(st, "CANNOT_START_THERE") })
		sessions(s, "disable", s.owner+"_*")
		s.awaitRoutesVia(last)
		if changes, err := s.DescribeVIPChanges(s.ctx, s.startedAt); err != nil || strings.Contains(changes, next) {
			s.Errorf("the group was tried on %s: %s, %v", next, changes, err)
		}
	})
	bc.run("all sessions are lost", func(s *scenario) {
		sessions(s, "disable", "node*")
		for _, n := range s.Nodes {
			s.retryShell(n, `[ -z "$(ip address show dev lo scope global | grep inet)" ]`)
		}
		s.writeEtc(s.owner, "new.yaml", strings.Replace(file, "192.0.2.80", "192.0.2.81", 1))
		if out := s.runPicketRefused(s.owner, "apply", "/etc/picket/new.yaml"); !strings.Contains(out, "no node can run") {
			s.Errorf("the refusal does not say that no node is left: %s", out)
		}
		sessions(s, "enable", "node*")
		s.awaitStatusWithin(settleTimeout, "the group returns without a cleanup", isWebRunning)
		s.Log(s.eventLog())
		s.assertNoFencing()
	})
	bc.run("on_fail: ignore", func(s *scenario) {
		s.applyConfig(strings.ReplaceAll(file, "announce: bgp\n", "announce: bgp\n        on_fail: ignore\n"))
		s.before = s.awaitHealthy()
		sessions(s, "disable", "node*")
		defer sessions(s, "enable", "node*")
		s.awaitRoutesVia()
		s.assertNotMoved(s.assertStatusHolds("the group keeps running", watchPeriod, isWebRunning))
	})
}

// TestBGPNodeFaults checks the routes of a node on which only picket or the service has a problem.
func TestBGPNodeFaults(t *testing.T) {
	file := bgpClusterFile(t)
	bc := newBGPCluster(t, bgptest.BIRD, file)
	bc.run("picket and BIRD are reloaded", func(s *scenario) {
		s.replaceByReload(s.owner)
		s.runOn(s.owner, "birdc", "configure")
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoOutage()
	})
	bc.run("a node without picket serves until it is fenced", func(s *scenario) {
		s.must(s.Lab.Cut(s.ctx, s.owner, netlab.LinkBMC, netlab.Both))
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.awaitFenceFor("LOST_DAEMON")
		s.sleep(watchPeriod)
		s.awaitRoutesVia(s.owner)
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitRoutedFailover()
	})
	bc.run("the service fails", func(s *scenario) {
		s.setFileOnAllNodes("scripts/app", "#!/bin/sh\ncase $1 in start) touch /run/app;; stop) rm -f /run/app;; *) [ -e /run/app ] || exit 3;; esac\n")
		s.applyConfig(file + "      - {script: /etc/picket/scripts/app, on_fail: move}\n")
		s.retryShell(s.owner, "[ -e /run/app ]")
		s.awaitHealthy()
		s.runOn(s.owner, "rm", "/run/app")
		s.awaitRoutedFailover()
		s.assertNoFencing()
	})
	// This comes last, and is only a step, because the observers would object to the second address.
	bc.runStep("a standby boots with the address", func(s *scenario) {
		s.owner = s.awaitHealthy().Group(cluster.WebGroup).Owner
		standby := s.otherMembers()[0]
		s.must(s.Lab.StopDaemon(s.ctx, standby))
		s.must(s.Lab.SetPower(s.ctx, standby, false))
		s.must(s.Lab.SetPower(s.ctx, standby, true))
		s.runOn(standby, "sh", "-c", "ip address add 192.0.2.80/32 dev lo && ip address add 2001:db8::80/128 dev lo")
		s.must(bc.startRouting(s.ctx, s.Cluster))
		s.awaitRoutesVia(s.owner, standby)
		s.must(s.Lab.StartDaemon(s.ctx, standby))
		st := s.awaitStatus("the address is reported", func(st cluster.Status) bool { return hasCondition(st, "PLACE_TAKEN") })
		s.Log(st.Conditions)
		s.runOn(standby, "ip", "address", "flush", "dev", "lo", "scope", "global")
		s.awaitRoutesVia(s.owner)
		s.awaitHealthy()
	})
}

// TestBGPStaleRoutes checks the cases in which the manual warns that the router keeps the route to the previous node.
func TestBGPStaleRoutes(t *testing.T) {
	t.Parallel()
	moveAndKeepBoth := func(s *scenario) {
		to := s.otherMembers()[0]
		s.runPicket(to, "group", "move", cluster.WebGroup, "--to", to)
		s.awaitRoutesVia(s.owner, to)
		s.sleep(watchPeriod)
		s.awaitRoutesVia(s.owner, to)
	}
	t.Run("FRR", func(t *testing.T) {
		newBGPCluster(t, bgptest.FRR, bgpClusterFile(t)).run("zebra hangs", func(s *scenario) {
			s.runOn(s.owner, "sh", "-c", "kill -STOP $(cat /run/frr/zebra.pid)")
			moveAndKeepBoth(s)
			s.awaitText(s.dryRunBGP, "restart the routing daemon")
			s.runOn(s.owner, "sh", "-c", "kill -CONT $(cat /run/frr/zebra.pid)")
		})
	})
	t.Run("BIRD", func(t *testing.T) {
		d := routingDaemon{Daemon: bgptest.BIRD}
		bc := newBGPCluster(t, d.Daemon, bgpClusterFile(t), "restart off", "restart on", "bfd on", "bfd graceful")
		bc.run("graceful restart", func(s *scenario) {
			d.kill(s, s.owner)
			moveAndKeepBoth(s)
		})
	})
}
