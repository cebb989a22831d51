package netlab

import "github.com/picket-ha/picket/integration/bmcsim"

// Status is the state of the lab's machines and links. It contains nothing about the picket cluster.
type Status struct {
	Dir     string       `json:"dir"`
	Nodes   []NodeStatus `json:"nodes"`
	VIPs    []string     `json:"vips,omitempty"`
	Records string       `json:"records"` // directory of the observers' record files
	UserNS  bool         `json:"user_namespace"`
	// Cgroup is the host's directory of the cgroup that contains the nodes, if any. CgroupError explains why there is
	// none despite Options.Cgroups.
	Cgroup      string `json:"cgroup,omitempty"`
	CgroupError string `json:"cgroup_error,omitempty"`
}

// NodeStatus is the state of one node of the lab.
type NodeStatus struct {
	Name    string `json:"name"`
	Witness bool   `json:"witness,omitempty"`
	// Power is "on", "off" or "unplugged".
	Power string `json:"power"`
	// Boot is the boot ID, or empty if the node is off.
	Boot string `json:"boot,omitempty"`
	// Daemon is "running", "paused" or "stopped". DaemonPID is the daemon's pid on the node, or 0 if it is
	// stopped. Starts is the number of times that it has been started, and ExitCode is the exit code of the
	// last daemon that exited.
	Daemon    string `json:"daemon"`
	DaemonPID int    `json:"daemon_pid,omitempty"`
	Starts    int    `json:"starts"`
	ExitCode  int    `json:"exit_code,omitempty"`
	Cuts      []Cut  `json:"cuts,omitempty"`
	// BMC is the address of the node's BMC. Faults holds the BMC's active faults, or is nil if the BMC has no
	// power.
	BMC    string         `json:"bmc"`
	Faults *bmcsim.Faults `json:"faults,omitempty"`
	UUID   string         `json:"uuid"`
	Log    string         `json:"log"` // path of the file with the daemon's output
}

func (m *machine) status() NodeStatus {
	m.mu.Lock()
	s := NodeStatus{
		Name:    m.name,
		Witness: m.name == m.lab.opt.Witness,
		Power:   "off",
		Daemon:  daemonStopped,
		Starts:  m.daemonStarts,
		BMC:     Addr(m.index, LinkBMC).String(),
		UUID:    UUID(m.index),
		Log:     m.dir + "/daemon.log",
	}
	switch {
	case m.instance != nil:
		s.Power, s.Boot = "on", m.instance.bootID
	case !m.plugged:
		s.Power = "unplugged"
	}
	if d := m.runningDaemon(); d != nil {
		s.Daemon, s.DaemonPID = daemonRunning, d.pid
		if m.paused {
			s.Daemon = daemonPaused
		}
	}
	s.ExitCode = m.exitCode
	bmc := m.bmc
	m.mu.Unlock() // avoids a deadlock: the BMC calls isOn while it holds its own lock
	if bmc != nil {
		f := bmc.ipmi.Faults()
		s.Faults = &f
	}
	s.Cuts = m.lab.sw.cutsOf(m.name)
	return s
}
