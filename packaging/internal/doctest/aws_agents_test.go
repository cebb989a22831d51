//go:build integration

package doctest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeAWS stands in for the aws command. It records its arguments, and responds to each describe call with the next line
// of the file "responses", in which \n separates lines of output. A response that starts with "An error" is a failure.
const fakeAWS = `#!/bin/sh
cd "${0%/*}" && echo "$*" >>calls
case $* in *describe-*) ;; *) exit 0 ;; esac
response=$(sed -n "$(grep -c describe- calls)p" responses)
case $response in "An error"*) printf '\n%s\n' "$response" >&2; exit 254 ;; esac
printf '%b\n' "$response"
`

// installFakeAWS returns the path of a fakeAWS with the given responses, and a function that returns its calls.
func installFakeAWS(t *testing.T, responses ...string) (path string, calls func() string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"aws": fakeAWS, "responses": strings.Join(responses, "\n") + "\n", "calls": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "aws"), func() string {
		text, err := os.ReadFile(filepath.Join(dir, "calls"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

// TestFenceAWSCLI checks the example's fence agent with the instance states and errors that moto does not produce.
func TestFenceAWSCLI(t *testing.T) {
	for _, tt := range []struct {
		name, input string
		responses   []string
		wantCode    int
		wantStop    string // the options of the stop-instances call, if one is expected
	}{
		{"pending is on", "action=status", []string{"pending"}, 0, ""},
		{"stopping is on", "action=status", []string{"stopping"}, 0, ""},
		{"shutting down is on", "action=status", []string{"shutting-down"}, 0, ""},
		{"stopped is off", "action=status", []string{"stopped"}, 2, ""},
		{"terminated is off", "action=status", []string{"terminated"}, 2, ""},
		{"a warning is ignored", "action=status", []string{`Warning: support has stopped\nrunning`}, 0, ""},
		{"an empty response is not off", "action=status", []string{""}, 1, ""},
		{"an unknown instance is not off", "action=status", []string{"An error occurred (InvalidInstanceID.NotFound)"}, 1, ""},
		{"a missing permission", "action=off", []string{"An error occurred (UnauthorizedOperation)"}, 11, ""},
		{"already off", "action=off", []string{"stopped"}, 0, ""},
		{"off waits for stopped", "action=off", []string{"running", "stopping", "stopped"}, 0, "--force"},
		{"off times out", "action=off\npower_timeout=1", []string{"running", "stopping", "stopping", "stopping"}, 1, "--force"},
		{"no graceful shutdown", "action=off\nskip_os_shutdown=1", []string{"running", "stopped"}, 0, "--force --skip-os-shutdown"},
		{"a name instead of an ID", "action=off\nplug=node1", []string{"running"}, 1, ""},
		{"a timeout with a unit", "action=off\npower_timeout=1m", []string{"running"}, 1, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			aws, calls := installFakeAWS(t, tt.responses...)
			cmd := exec.Command("../../../examples/floating-ip/fence_aws_cli")
			cmd.Stdin = strings.NewReader("awscli=" + aws + "\nregion=test\nplug=i-1\n" + tt.input)
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != tt.wantCode {
				t.Errorf("exit code = %d, want %d: %s", code, tt.wantCode, out)
			}
			_, stop, _ := strings.Cut(calls(), "stop-instances ")
			if stop, _, _ = strings.Cut(stop, " --instance-ids i-1"); stop != tt.wantStop {
				t.Errorf("options of stop-instances = %q, want %q", stop, tt.wantStop)
			}
		})
	}
}

// TestAWSRouteAgent checks the exit codes of the example's resource agent, and which actions call the API.
func TestAWSRouteAgent(t *testing.T) {
	const recurring = "OCF_RESKEY_CRM_meta_interval=30000"
	aws, calls := installFakeAWS(t, `rtb-b\teni-10\nrtb-a\teni-10`, `rtb-a\teni-10\nrtb-b\teni-1`, `rtb-a\teni-10\nrtb-b\tNone`, "An error occurred")
	env := append(os.Environ(), "HA_RSCTMP="+t.TempDir(), "OCF_RESKEY_awscli="+aws, "OCF_RESKEY_region=test", "OCF_RESKEY_ip=172.16.0.200",
		"OCF_RESKEY_route_tables=rtb-a rtb-b", "OCF_RESKEY_interfaces=node1=eni-1 node10=eni-10", "OCF_RESKEY_CRM_meta_on_node=node10")
	for _, step := range []struct {
		name, action, env   string
		wantCode, wantCalls int
	}{
		{"a node without an interface", "start", "OCF_RESKEY_CRM_meta_on_node=node2", 6, 0},
		{"an address with a prefix length", "start", "OCF_RESKEY_ip=172.16.0.200/32", 6, 0},
		{"a missing aws command", "start", "OCF_RESKEY_awscli=" + aws + ".missing", 5, 0},
		{"a failed call", "start", "OCF_RESKEY_awscli=false", 1, 0},
		{"not started", "monitor", recurring, 7, 0},
		{"start", "start", "", 0, 2},
		{"a probe", "monitor", "", 0, 0},
		{"both routes are correct", "monitor", recurring, 0, 1},
		{"one route has another target", "monitor", recurring, 7, 1},
		{"one route is missing", "monitor", recurring, 7, 1},
		{"the API is unavailable", "monitor", recurring, 190, 1},
		{"stop with invalid parameters", "stop", "OCF_RESKEY_interfaces=", 0, 0},
		{"a probe after the stop", "monitor", "", 7, 0},
	} {
		before := strings.Count(calls(), "\n")
		cmd := exec.Command("../../../examples/floating-ip/aws-route", step.action)
		cmd.Env = append(env, strings.Fields(step.env)...)
		out, _ := cmd.CombinedOutput()
		if code, n := cmd.ProcessState.ExitCode(), strings.Count(calls(), "\n")-before; code != step.wantCode || n != step.wantCalls {
			t.Errorf("%s: exit code %d after %d calls, want %d after %d: %s", step.name, code, n, step.wantCode, step.wantCalls, out)
		}
	}
}
