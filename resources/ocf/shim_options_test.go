package ocf

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/picket-ha/picket/resources"
)

// TestShimOptions checks the request that each command line becomes, or its rejection. The accepted forms are those of the agents in
// resource-agents 4.12 and Pacemaker 2.1, of PAF and of SQL Server.
func TestShimOptions(t *testing.T) {
	t.Parallel()
	const rejected, unchanged = "picket does not implement", ""
	for line, want := range map[string]string{
		"attrd_updater -n a -QA":                           "get-all a",
		"attrd_updater --all --query --name=a":             "get-all a",
		"attrd_updater -n a -U 1 --wait=cluster":           "set n1 a reboot 1",
		"attrd_updater -QAna":                              "get-all a",
		"attrd_updater -n a -U -1 -p":                      "set n1 a reboot -1",
		"attrd_updater -n a -B 1 -d 5s -VV":                "set n1 a reboot 1",
		"attrd_updater -d 0 -S status -n a -v":             "set n1 a reboot",
		"attrd_updater 0s -D -S state -n a":                "delete n1 a reboot",
		"crm_attribute -t nodes --node n2 -z -n a -v 4":    "set n2 a forever 4",
		"crm_attribute --type crm_config -n a -s b -Gq":    "get  a forever",
		"crm_attribute --lifetime=reboot -n a --update=":   "set n1 a reboot",
		"crm_attribute -p -v -INFINITY":                    "set n1 master-one reboot -INFINITY",
		"crm_master -Q -l reboot -v 5":                     "set n1 master-one reboot 5",
		"crm_node -l -p":                                   unchanged,
		"crm_mon -1X":                                      unchanged,
		"crm_mon -r --as-xml":                              unchanged,
		"crm_mon -1 --output-as=xml":                       unchanged,
		"cibadmin -Q --xpath //nvpair[@name='a']":          unchanged,
		"crm_resource -r one --locate":                     unchanged,
		"crm_resource -B -r one -N n1 -Q":                  unchanged,
		"attrd_updater -n a -QX":                           rejected,
		"attrd_updater -n a -Q --output-as=xml":            rejected,
		"attrd_updater -n a -A -D":                         rejected,
		"attrd_updater -R --unknown":                       rejected,
		"crm_attribute -n a -P b -D":                       rejected,
		"crm_attribute -n a -t op_defaults -v 1":           rejected,
		"crm_node -N 2":                                    rejected,
		"crm_mon -1 --output-as text":                      rejected,
		"cibadmin -Q -o resources":                         rejected,
		"crm_resource --ban --resource one --node n2":      rejected,
		"crm_resource --ban --resource one --lifetime P1D": rejected,
	} {
		cmd := exec.Command("sh", append([]string{"-c", shimScript}, strings.Fields(line)...)...)
		cmd.Env = append(os.Environ(), "PICKET_ASK=echo", "PICKET_NODE=n1", "OCF_RESOURCE_INSTANCE=one")
		out, err := cmd.CombinedOutput()
		got := strings.TrimSpace(string(out))
		if want == unchanged {
			want = line
		}
		isRejection := want == rejected && strings.Contains(got, rejected) && cmd.ProcessState.ExitCode() == 64
		if !isRejection && (err != nil || got != want) {
			t.Errorf("%s: got %q and %v, want %q", line, got, err, want)
		}
	}
}

// TestQueryAllNodes checks that attrd_updater -QA lists the values of the reachable nodes.
func TestQueryAllNodes(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	if _, code, _ := p.Answer(t.Context(), "", []string{"get-all", "seq"}); code != codeNoSuchObject {
		t.Errorf("the exit code for a missing attribute is %d", code)
	}
	p.checkAnswer("", "set", "node1", "seq", "reboot", "7")
	p.checkAnswer("", "set", "node2", "seq", "reboot", "9")
	const own = `name="seq" host="node1" value="7"` + "\n"
	p.checkAnswer(own+`name="seq" host="node2" value="9"`+"\n", "get-all", "seq")
	p.log.withView(func(v *resources.View) { v.Nodes[1].Up = false })
	p.checkAnswer(own, "get-all", "seq")
}
