package systemd

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

func TestSliceBelow(t *testing.T) {
	u := newFakeManager(t).newUnit(t, webUnit)
	own := u.sliceSuffix()
	for current, want := range map[string]string{
		"": "system-", "-.slice": "", "apps-web.slice": "apps-web-", "system-" + own: "system-", own: "",
		"system-picket_0123456789ab.slice": "system-", // Another unit's deadline must not apply to this one.
	} {
		if got := u.sliceBelow(current); got != want+own {
			t.Errorf("sliceBelow(%q) = %q, want %q", current, got, want+own)
		}
	}
}

// startConfined starts a unit in its slice, with the main process 100. A former part of the unit still has its drop-in.
func startConfined(t *testing.T, p Props) (*fakeManager, *Unit) {
	p.ID, p.Type, p.UnitFileState = webUnit, "notify", "disabled"
	m := newFakeManager(t, p)
	u, ctx := m.newUnit(t, webUnit), wait.Context(t, time.Minute)
	slice := u.sliceBelow("")
	cgroup := "/system.slice/" + slice
	m.groups, m.mainPID = map[string]string{slice: cgroup, webUnit: cgroup + "/" + webUnit}, 100
	m.writeFile(t, "/sys/fs/cgroup/cgroup.controllers", "")
	m.writeProcess(t, "100", "sh", m.groups[webUnit])
	m.writeFile(t, runtimeDir+"/former.service.d/"+dropInName, dropInText+confinement{slice: slice}.dropInLine())
	if dir, err := u.Confine(ctx); err != nil || dir != m.root+"/sys/fs/cgroup"+cgroup {
		t.Fatalf("Confine() = %q, %v", dir, err)
	}
	if err := u.Start(ctx, 1, false); err != nil {
		t.Fatal(err)
	}
	return m, u
}

func (m *fakeManager) writeProcess(t *testing.T, pid, name, cgroup string) {
	m.writeFile(t, "/proc/"+pid+"/stat", pid+" ("+name+")"+strings.Repeat(" 1", 20))
	m.writeFile(t, "/proc/"+pid+"/comm", name+"\n")
	m.writeFile(t, "/proc/"+pid+"/cgroup", "0::"+cgroup+"\n")
}

func TestOnlyTheFamilyRunsInTheSlice(t *testing.T) {
	_, u := startConfined(t, Props{})
	for name, want := range map[string]bool{webUnit: true, "former.service": false} {
		if text, err := os.ReadFile(u.runtimePath(name + ".d/" + dropInName)); err != nil || strings.Contains(string(text), "\nSlice=") != want {
			t.Errorf("the drop-in of %s: %v\n%s", name, err, text)
		}
	}
}

func TestEscape(t *testing.T) {
	const session = "/user.slice/user-1.slice/session-4.scope"
	for _, c := range []struct {
		want   string
		props  Props
		change func(*fakeManager)
	}{
		{want: ""},
		{want: "runs a container outside", props: Props{Programs: [][]string{{"/usr/bin/docker", "run", "web"}}}},
		{want: "have left its cgroup", change: func(m *fakeManager) { m.writeProcess(t, "100", "web", session) }},
		{want: "have left its cgroup", change: func(m *fakeManager) {
			m.writeFile(t, "/proc/100/task/100/children", "101")
			m.writeProcess(t, "101", "su", session)
		}},
		{want: "runs outside system-picket_", change: func(m *fakeManager) { // It has been restarted in another slice.
			os.RemoveAll(m.root + "/proc/100")
			m.groups[webUnit], m.mainPID = "/other.slice/"+webUnit, 200
		}},
	} {
		m, u := startConfined(t, c.props)
		if c.change != nil {
			c.change(m)
		}
		if got, err := u.Escape(t.Context()); err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("Escape() = %q, %v, want %q", got, err, c.want)
		}
	}
}
