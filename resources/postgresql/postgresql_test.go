package postgresql

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

func TestParseBytes(t *testing.T) {
	for s, want := range map[string]int64{"0": 0, "100": 100, "16MB": 16 << 20, "16 MiB": 16 << 20, "512kB": 512 << 10, "1G": 1 << 30, "-1": -1, "5s": -1, "1.5MB": -1, "": -1} {
		if got := parseBytes(s); got != want {
			t.Errorf("parseBytes(%q) = %d, want %d", s, got, want)
		}
	}
}

// TestStandbyAndSlotNames checks that only picket's own form of synchronous_standby_names is recognized, and
// that similar node names get different slots.
func TestStandbyAndSlotNames(t *testing.T) {
	nodes := []ids.Node{"db-1", "db.2"}
	if got := parseStandbyNames(formatStandbyNames(nodes)); !slices.Equal(got, nodes) {
		t.Errorf("%v", got)
	}
	for _, s := range []string{"", "*", `ANY 1 ("a", "b")`, `FIRST 1 ("a", "b")`, `"a"`} {
		if got := parseStandbyNames(s); got != nil {
			t.Errorf("parseStandbyNames(%s) = %v, want nil", s, got)
		}
	}
	if slotName("a-b") == slotName("a.b") {
		t.Error("nodes a-b and a.b have the same slot name")
	}
}

func TestReplicaWarnings(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for _, c := range []struct {
		before     string
		st         serverStatus
		size, free int64
		want       string
	}{
		{"", serverStatus{}, 0, 0, ""}, // the size is unknown
		{"", serverStatus{}, 1000 * gib, 2 * gib, ""},
		{"", serverStatus{}, 1000 * gib, 900 * mib, warnDiskFull},
		{"", serverStatus{}, 2 * gib, 150 * mib, ""},
		{warnDiskFull, serverStatus{}, 2 * gib, 150 * mib, warnDiskFull},
		{warnDiskFull, serverStatus{}, 2 * gib, 250 * mib, ""},
		{"", serverStatus{received: gib}, gib, gib, ""},
		{"", serverStatus{received: gib + 1}, gib, gib, warnReplayBacklog},
		{warnReplayBacklog, serverStatus{received: gib, replayed: 400 * mib}, gib, gib, warnReplayBacklog},
		{warnReplayBacklog, serverStatus{received: gib, replayed: 600 * mib}, gib, gib, ""},
		{"", serverStatus{received: 2 * gib, paused: true}, gib, 0, warnDiskExhausted + "; " + warnReplayPaused},
	} {
		before := warnings{replayBacklog: c.before == warnReplayBacklog}
		if c.before == warnDiskFull {
			before.fullVolumes = []volume{{}}
		}
		if got := before.update(c.st, []volume{{size: c.size, free: c.free}}).String(); got != c.want || len(got) > state.MaxReason {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestRequiredSettings(t *testing.T) {
	own := settings{}.addFromText("max_connections = 300 # mine\r\n#wal_level = minimal\r\n  Synchronous_Commit 'local'\r\nlisten_addresses = '10.0.0.0'\r\nmax_slot_wal_keep_size = 5GB\n")
	primary := settings{"max_connections": "200", "max_worker_processes": "16", "shared_preload_libraries": "it's"}
	got := settings{}.addFromText(requiredSettings(own, primary, 0, 100<<30).format())
	disk := diskState{localSettings: own, rec: replicaRecord{Settings: primary}, control: controlData{limits: settings{"max_prepared_transactions": "5"}}}
	maps.Copy(got, disk.limitOptions(disk.standbyLimits()))
	for name, want := range (settings{
		"max_connections": "", "max_worker_processes": "16", "max_prepared_transactions": "5", "shared_preload_libraries": "it's",
		"synchronous_commit": "on", "max_slot_wal_keep_size": "", "wal_level": "",
	}) {
		if got[name] != want {
			t.Errorf("setting %s = %q, want %q", name, got[name], want)
		}
	}
	if s := requiredSettings(settings{}, nil, 1, volume{size: 100 << 30}.retentionLimit()); s["max_slot_wal_keep_size"] != "10240MB" || s["synchronous_commit"] != "" {
		t.Errorf("requiredSettings with max_loss = %v, want max_slot_wal_keep_size 10240MB and no synchronous_commit", s)
	}
}

func TestMergeRules(t *testing.T) {
	primary := parseRules("local all picket peer # picket\nlocal  all all peer\r\nhost \"a#b\" all \\\n 10.0.0.0/8 md5 # shop\nhost all @admins ::/0 md5\n")
	const want = "own # picket\nlocal all all peer\nhost \"a#b\" all 10.0.0.0/8 md5 # picket: as on the primary\n"
	got := mergeRules("old # picket\nlocal all all peer\ngone # picket: as on the primary", []string{"own"}, nil, primary)
	if !hasOwnLines(got) || hasOwnLines(withoutMarkedLines(got, ownRuleMarker)) {
		t.Errorf("the loss of picket's own rules would go unnoticed in:\n%s", got)
	}
	if got != want || mergeRules(got, []string{"own"}, nil, primary) != want || mergeRules(got, []string{"own"}, nil, nil) != want {
		t.Errorf("%q", got)
	}
}

func TestEvaluateStandby(t *testing.T) {
	healthy := resources.Peer{Up: true, Copy: state.Copy{Is: state.CopyReady}}
	for name, c := range map[string]struct {
		peer             resources.Peer
		flushed, maxLoss int64
		gone             bool
		after            time.Duration
		why              string
		near             bool
	}{
		"keeps pace":          {peer: healthy, flushed: 1000, after: defaultInterval, near: true},
		"is late":             {peer: healthy, flushed: 900, after: ackTimeout},
		"stalls":              {peer: healthy, flushed: 900, after: ackTimeout + 1, why: "the standby has stalled, or is not keeping up with the primary"},
		"reconnects":          {peer: healthy, flushed: 1000, gone: true, after: ackTimeout},
		"stays away":          {peer: healthy, flushed: 1000, gone: true, after: ackTimeout + 1, why: "the standby's replication connection is down"},
		"is not heard":        {flushed: 2000, why: "the node is not sending heartbeats"},
		"lags as it may":      {peer: healthy, flushed: 900, maxLoss: 1100, after: time.Hour},
		"lags more":           {peer: healthy, flushed: 899, maxLoss: 1100, why: "the standby lags by more than max_loss"},
		"lags half of that":   {peer: healthy, flushed: 1450, maxLoss: 1100, near: true},
		"is slow to catch up": {peer: healthy, flushed: 1000, after: ackTimeout},
	} {
		began := time.Unix(1, 0)
		w := standbyTracker{target: 1000, since: began}
		why, caughtUp := w.evaluate(c.peer, walSender{connected: !c.gone, streaming: !c.gone, flushed: c.flushed}, 2000, c.maxLoss, began.Add(c.after))
		if why != c.why || caughtUp != c.near {
			t.Errorf("%s: %q, near %v", name, why, caughtUp)
		}
	}
}

// FuzzOffer decodes arbitrary input as a primaryInfo and a replicaRecord, and checks that a standby never
// follows a primary that lacks its writes.
func FuzzOffer(f *testing.F) {
	f.Add([]byte(`{"timeline":3,"ends":{"1":5,"2":9},"made":{"2":7},"settings":{"wal_level":"a'b"},"rules":{"pg_hba.conf":["x"]}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := decodeJSON[primaryInfo](b)
		r, _ := decodeJSON[replicaRecord](b)
		if err != nil {
			return
		}
		if cause, _ := o.divergence(r, 2, 10); cause == causeNone && o.Timeline != 2 && o.Ends[2] < 10 {
			t.Errorf("a replica would follow a primary that lacks its writes: %+v", o)
		}
	})
}

func TestParseExitCause(t *testing.T) {
	const begins, sessions = "LOG:  starting PostgreSQL 15.1\n", "FATAL:  terminating connection due to administrator command\n"
	for log, want := range map[string]string{
		begins + "LOG:  received fast shutdown request\n" + sessions:                                   "it received fast shutdown request",
		"LOG:  received fast shutdown request\nFATAL:  configuration file contains errors\n":           "configuration file contains errors",
		"PANIC:  could not locate a valid checkpoint record\n" + begins:                                "",
		begins + "[7] picket@postgres FATAL:  role \"picket\" does not exist\n":                        "",
		begins + "[7] app@shop PANIC:  no space\n":                                                     "no space",
		begins + "PANIC:  no space\nFATAL:  the database system is in recovery mode\n":                 "no space",
		begins + "FATAL:  terminating connection due to unexpected postmaster exit\n":                  "terminating connection due to unexpected postmaster exit",
		begins + "FATAL:  password authentication failed\nLOG:  received immediate shutdown request\n": "it received immediate shutdown request",
	} {
		if got := parseExitCause(log); got != want {
			t.Errorf("%q: %q", log, got)
		}
	}
}

// TestUnreadableProcessTable checks that an unreadable process table is not mistaken for one without the
// server.
func TestUnreadableProcessTable(t *testing.T) {
	root := t.TempDir()
	if _, err := new(diskState).scanProcesses(root); err != nil {
		t.Errorf("scanProcesses of an empty process table failed: %v", err)
	}
	if err := os.MkdirAll(root+"/42/stat", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{root, root + "/missing"} {
		if _, err := new(diskState).scanProcesses(dir); err == nil {
			t.Errorf("scanProcesses(%s) succeeded on an unreadable process table, want an error", dir)
		}
	}
}

func TestTimelineAt(t *testing.T) {
	ends := map[int64]int64{1: 100, 3: 200}
	for position, want := range map[int64]int64{50: 1, 100: 1, 101: 3, 200: 3, 201: 4} {
		if got := timelineAt(position, 4, ends); got != want {
			t.Errorf("timelineAt(%d) = %d, want %d", position, got, want)
		}
	}
}

// TestConnectionsSetTCPTimeoutOnPrimary checks that the quoted server options survive the configuration file,
// from which a standby also reads its connection string back.
func TestConnectionsSetTCPTimeoutOnPrimary(t *testing.T) {
	o := &primaryInfo{host: "192.0.2.1", Port: "5432"}
	for _, options := range []string{standbyOptions, resyncOptions} {
		file := settings{"primary_conninfo": o.connString(t.TempDir(), options, "application_name=b")}.format()
		conf, err := pgconn.ParseConfig(settings{}.addFromText(file)["primary_conninfo"])
		if err != nil {
			t.Fatal(err)
		}
		if got := conf.RuntimeParams["options"]; got != options || !strings.Contains(got, "-ctcp_user_timeout=") {
			t.Errorf("the primary receives the options %q, want %q with a tcp_user_timeout", got, options)
		}
	}
}

// TestHistoryAfterEarlyTarget reads the history of a recovery that stopped on timeline 1 while it followed timeline 3.
func TestHistoryAfterEarlyTarget(t *testing.T) {
	s := diskState{dataDir: writeTree(t, "pg_wal/00000005.history:1\t0/70\tx\n\n2\t0/80\tx\n\n3\t0/50\tbefore\n\n4\t0/60\tx\n")}
	newest, ends := s.readTimelineHistory()
	for position, want := range map[int64]int64{0x50: 1, 0x51: 4, 0x61: 5, 0x75: 5} {
		if got := timelineAt(position, newest, ends); got != want {
			t.Errorf("position %X is on timeline %d, want %d", position, got, want)
		}
	}
}
