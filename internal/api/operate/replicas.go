package operate

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/ocf"
)

// otherInSyncNodes returns the other nodes that have an in-sync replica of the same resource as replica.
func otherInSyncNodes(g control.GroupStatus, replica control.CopyStatus) (out []ids.Node) {
	for _, c := range g.Copies {
		if c.Resource == replica.Resource && c.Node != replica.Node && c.Complete {
			out = append(out, ids.Node(c.Node))
		}
	}
	return out
}

// pinnedByReplicasReason explains why the replicas of g prevent it from running anywhere but on node. It returns "" if
// they do not, or if the group is not supposed to run.
func pinnedByReplicasReason(g control.GroupStatus, node string) string {
	for _, c := range g.Copies {
		switch {
		case c.Node != node || g.Wanted != control.WantedStarted:
		case c.Complete && len(otherInSyncNodes(g, c)) == 0:
			return fmt.Sprintf("only %s has every write of %s, and no other replica can catch up while the group is down", node, c.Resource)
		case c.Kind == string(state.Followed) && c.Primary:
			return fmt.Sprintf("%s reports that %s is the service's leader; switch the service over to another node first", c.Resource, node)
		}
	}
	return ""
}

// describeReplicaLoss returns a line of text for each in-sync replica that becomes unavailable when node goes
// down.
func describeReplicaLoss(s control.Status, node string) (text string) {
	for _, g := range s.Groups {
		for _, c := range g.Copies {
			switch others := otherInSyncNodes(g, c); {
			case c.Node != node || !c.Complete:
			case len(others) == 0:
				text += fmt.Sprintf("\nIt has the ONLY UP-TO-DATE REPLICA of %s. Without it, %s can start only if you accept data loss.", c.Resource, g.Name)
			default:
				text += fmt.Sprintf("\nUntil it has caught up again, %s is up to date only on %s.", c.Resource, state.JoinNodes(others))
			}
		}
	}
	return text
}

// describeReplicaChanges describes the replicas that configuration c adds and removes.
func describeReplicaChanges(s *state.State, c *state.Config) (out []string) {
	oldNodes, newNodes := promotableResourceNodes(&s.Config), promotableResourceNodes(c)
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			switch added := subtractNodes(newNodes[r.ID], oldNodes[r.ID]); {
			case len(added) == 0:
			case r.OCF != nil && !ocf.CopiesData(*r.OCF) && (oldNodes[r.ID] != nil || len(added) > 1):
				out = append(out, fmt.Sprintf("%s will have a replica on %s; picket does not copy its data, so each node needs a current copy "+
					"(see docs/how-to/replicated-agents.md)", r.ID, state.JoinNodes(added)))
			case oldNodes[r.ID] != nil:
				out = append(out, fmt.Sprintf("%s will be replicated to %s, which can take over once the initial copy is complete", r.ID, state.JoinNodes(added)))
			case len(added) > 1:
				out = append(out, fmt.Sprintf("%s will be replicated between %s; nodes without its data receive a copy, and failover is not "+
					"possible until one is complete (picket status shows the progress)", r.ID, state.JoinNodes(added)))
			}
		}
	}
	for _, x := range s.Replicas {
		if removed := subtractNodes(nodesWithReplica(&s.Config, x.Resource), nodesWithReplica(c, x.Resource)); len(removed) > 0 {
			out = append(out, fmt.Sprintf("%s will be stopped on %s; its data remains there but is no longer updated", x.Resource, state.JoinNodes(removed)))
		}
	}
	return out
}

// droppedReplicaWarnings warns if configuration c omits all in-sync replicas of a resource, or discards the
// record of the in-sync set while other replicas are behind.
func droppedReplicaWarnings(s *state.State, c *state.Config) (out []string) {
	newNodes := promotableResourceNodes(c)
	for _, x := range s.Replicas {
		switch nodes, g := newNodes[x.Resource], s.GroupOf(x.Resource); {
		case len(x.Complete) == 0:
		case nodes == nil && len(x.Behind) > 0:
			out = append(out, fmt.Sprintf("picket will no longer record that only %s has every write of %s, so make a note of it", state.JoinNodes(x.Complete), x.Resource))
		case nodes != nil && len(subtractNodes(x.Complete, nodes)) == len(x.Complete):
			out = append(out, fmt.Sprintf("only %s has every write of %s, but the file omits that node, so %s would wait for it; %s",
				state.JoinNodes(x.Complete), x.Resource, g, plan.KeepNodeListedAdvice(g, x.Complete[0])))
		}
	}
	return out
}

// minStandbysWarnings warns if commits would wait as soon as configuration c is applied.
func minStandbysWarnings(s *state.State, c *state.Config) (out []string) {
	after := *s
	after.Config = *c
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			x := s.Replica(r.ID)
			if x == nil && s.Has(state.RuleStandbyByDefault) {
				continue // Nothing waits for the first base backup.
			}
			inSync := 0
			if x != nil {
				inSync = len(x.Complete) - len(subtractNodes(x.Complete, g.Nodes))
			}
			if required := min(after.RequiredStandbys(&r), len(g.Nodes)-1); state.BlocksWrites(inSync-1, required) {
				out = append(out, fmt.Sprintf("commits to %s will wait until enough standbys are in sync, because min_standbys is %d", r.ID, required))
			}
		}
	}
	return out
}

// checkLastServerRestart refuses to restart the last working replica of a resource while another one does not start with the
// settings of the cluster configuration. from is the first resource to restart, or "" for all.
func checkLastServerRestart(s *state.State, g *state.Group, from ids.Resource) error {
	first := slices.IndexFunc(g.Held, func(r state.ResourceConfig) bool { return r.ID == from })
	gc := s.Config.Group(g.Name)
	if gc == nil {
		return nil
	}
	for _, r := range g.Held[max(first, 0):] {
		if slices.ContainsFunc(s.InSyncStandbys(g, r.ID), func(n ids.Node) bool { return plan.HasUsableReplicas(s, gc, n) }) {
			continue
		}
		for _, n := range gc.Nodes {
			c := s.LatestReplicaReport(r.ID, n)
			isCurrent := c != nil && !s.Node(n).Left && !s.IsMarkedForFencing(n, c.Boot)
			if isCurrent && c.Cause == state.CauseSettings && n != g.Owner.Node {
				return control.Refused(string(reason.CopyFailed), fmt.Sprintf("%s has the last working server of %s, and on %s %s", g.Owner.Node, r.ID, n, c.Why),
					"correct the settings or repair "+string(n)+" first")
			}
		}
	}
	return nil
}

// promotableResourceNodes maps each promotable resource of c to the nodes of its group.
func promotableResourceNodes(c *state.Config) map[ids.Resource][]ids.Node {
	out := map[ids.Resource][]ids.Node{}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Copies == state.Promoted {
				out[r.ID] = g.Nodes
			}
		}
	}
	return out
}

// nodesWithReplica returns the nodes on which c has a replica of a promotable resource, including the asynchronous ones.
func nodesWithReplica(c *state.Config, id ids.Resource) []ids.Node {
	for _, g := range c.Groups {
		if r := g.Resource(id); r != nil && r.Copies == state.Promoted {
			return g.NodesFor(r)
		}
	}
	return nil
}

// subtractNodes returns the nodes in list that are not in exclude.
func subtractNodes(list, exclude []ids.Node) []ids.Node {
	return slices.DeleteFunc(slices.Clone(list), func(n ids.Node) bool { return slices.Contains(exclude, n) })
}
