//go:build integration

package ocf

import (
	"testing"

	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestShimsForwardToCluster checks how the shims of a promotable agent forward requests to the daemon. The
// calls are those that Debian's agents, PAF and SAPHanaSR make.
func TestShimsForwardToCluster(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "grep", "sed")
	p := newPairFixture(t, `promote) { crm_master -Q -l reboot -v 5; crm_master --lifetime forever --node "node2" --quiet --get-value
crm_attribute -p -v -INFINITY; crm_attribute --promotion -D -N node2
crm_attribute --type crm_config --name one_REPL_INFO -s redis_replication -v "a b" -q; crm_attribute -N node2 -n readable -v 1
attrd_updater --private --lifetime reboot --name lsn --update 3; attrd_updater -p -N node2 -n gtid -Q; attrd_updater -R
crm_node --partition; crm_resource --resource one --meta --get-parameter notify
env | grep -E 'meta_(clone|master)_max|notify_(promote|slave|master)_uname' | sort | cut -d_ -f5- | sed 's/$/./'; } >$D/said; echo promote >>$D/did; echo 8 >$D/code ;;`)
	p.promoteNode1()
	want := `it's set node1 master-one reboot 5
it's get node2 master-one forever 
it's set node1 master-one reboot -INFINITY
it's delete node2 master-one reboot 
it's set  one_REPL_INFO forever a b
it's set node2 readable forever 1
it's set node1 lsn reboot 3
name="gtid" host="node2" value="it's get node2 gtid reboot "
it's crm_node --partition
true
clone_max=2.
master_max=1.
notify_master_uname= .
notify_promote_uname=node1.
notify_slave_uname=node1 node2.`
	if got := p.readFile("said"); got != want {
		t.Errorf("the shims printed\n%s\nwant\n%s", got, want)
	}
}
