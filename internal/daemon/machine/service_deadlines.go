package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/deadline/addrfilter"
)

const (
	// coverageInterval is the least time between two searches for processes that escape a deadline, and coverageTimeout limits one.
	coverageInterval = 5 * time.Second
	coverageTimeout  = 200 * time.Millisecond
	// maxFailedSearches is how many searches in a row may fail before a service ceases to count as covered.
	maxFailedSearches = 3
)

// ServiceDeadlines operates the packet filters on the cgroups of services for the core.
type ServiceDeadlines struct {
	record   *cgroupRecord
	unopened map[ids.Resource]string // the cgroups whose filters Run still has to adopt

	mu   sync.Mutex // the event loop takes it, so it is not held while a filter is attached or queried
	byID map[ids.Resource]*guardedService
}

// guardedService is a service whose deadline has been set and not lifted.
type guardedService struct {
	group  ids.Group // empty until the start
	at     time.Duration
	filter *addrfilter.CgroupFilter
	// unfiltered is why the latest start has no filter. unadopted is why the filter of an earlier process cannot be controlled.
	unfiltered, unadopted error
	resumedAt             time.Duration // when the latest silence ended
	checkedAt             time.Time
	failedSearches        int
}

// NewServiceDeadlines adopts the filters that an earlier process of this boot has left. The directory must survive a stop of the service.
func NewServiceDeadlines(dir string, boot ids.Boot) *ServiceDeadlines {
	d := &ServiceDeadlines{record: readCgroupRecord(dir, boot), unopened: map[ids.Resource]string{}, byID: map[ids.Resource]*guardedService{}}
	for id, cgroup := range d.record.cgroups {
		switch f, err := addrfilter.AdoptCgroupFilter(cgroup); {
		case err != nil:
			d.byID[id] = &guardedService{unadopted: err}
			d.unopened[id] = cgroup
		case f == nil:
		case f.Deadline() == addrfilter.Never:
			_ = f.Close()
		default:
			d.byID[id] = &guardedService{filter: f, at: f.Deadline()}
		}
	}
	return d
}

// Inherited returns the resources that have a deadline. It must be called before Set.
func (d *ServiceDeadlines) Inherited() []ids.Resource { return slices.Sorted(maps.Keys(d.byID)) }

// Run repeats the adoptions that have failed, because no start would do so in maintenance mode. d may be nil.
func (d *ServiceDeadlines) Run(ctx context.Context) error {
	for d != nil && len(d.unopened) > 0 {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(adoptionPatience):
			maps.DeleteFunc(d.unopened, d.adoptLate)
		}
	}
	return nil
}

// adoptLate tries to open an inherited filter, and applies what Set has asked for in the meantime.
func (d *ServiceDeadlines) adoptLate(id ids.Resource, cgroup string) (done bool) {
	f, err := addrfilter.AdoptCgroupFilter(cgroup)
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[id]
	switch {
	case s == nil || s.unadopted == nil: // A stop or a start has dealt with it.
		if f != nil {
			_ = f.Close()
		}
		return true
	case f != nil:
		s.filter, s.at = f, cmp.Or(s.at, f.Deadline())
		f.SetDeadline(s.at)
	}
	s.unadopted = err
	return err == nil
}

// adoptionError returns why this process cannot control the inherited filter of a resource, or nil.
func (d *ServiceDeadlines) adoptionError(id ids.Resource) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.byID[id]; s != nil {
		return s.unadopted
	}
	return nil
}

// Set moves or lifts a deadline.
func (d *ServiceDeadlines) Set(a core.SetServiceDeadline) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[a.Resource]
	if s == nil {
		s = &guardedService{}
		d.byID[a.Resource] = s
	}
	now := deadline.Now()
	if a.Lift {
		s.lift(now)
		delete(d.byID, a.Resource)
		return
	}
	if s.isSilent(now) {
		s.resumedAt = now
	}
	s.at = a.At
	if s.filter != nil {
		s.filter.SetDeadline(a.At)
	}
}

func (s *guardedService) isSilent(now time.Duration) bool { return s.filter != nil && s.at <= now }

// lift lets the closed sockets of a service that has stopped in time deliver their last data. Those of a silenced service may hold
// outdated answers, so they stay silent, unless the cgroup is still there for other processes to use. They do receive again, or a
// client would get no error until the kernel gives up on the socket, minutes later.
func (s *guardedService) lift(now time.Duration) {
	if s.filter == nil {
		return
	}
	if !s.isSilent(now) || !s.filter.IsCgroupGone() {
		s.filter.SetDeadline(addrfilter.Never)
	}
	s.filter.AdmitIncoming()
	_ = s.filter.Close()
}

// Close releases this process's references to the filters, which stay in the kernel. The event loop must have ended.
func (d *ServiceDeadlines) Close() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.byID {
		if s.filter != nil {
			err = errors.Join(err, s.filter.Close())
		}
	}
	clear(d.byID)
	return err
}

// attach applies the deadline to the cgroup in which a resource is about to start. If that is impossible and not required, the resource
// starts without a deadline, and checkCoverage gives the reason. d may be nil.
func (d *ServiceDeadlines) attach(ctx context.Context, group ids.Group, c state.ResourceConfig, r resources.Resource, required bool) error {
	if d == nil || !c.HasServiceDeadline() {
		return nil
	}
	f, err := d.attachFilter(ctx, c.ID, r)
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[c.ID]
	switch {
	case s == nil || ctx.Err() != nil:
		if f != nil {
			_ = f.Close()
		}
		return cmp.Or(context.Cause(ctx), resources.ErrSuperseded)
	case err == nil:
		f.SetDeadline(s.at)
		if s.filter != nil {
			_ = s.filter.Close()
		}
		s.filter, s.unadopted = f, nil
	case s.unadopted != nil: // The stop that follows removes the cgroup, and the filter with it.
		return fmt.Errorf("the packet filter of an earlier picket daemon blocks this service, and cannot be opened: %w", s.unadopted)
	case required:
		return fmt.Errorf("cannot apply the service deadline: %w", err)
	}
	s.group, s.unfiltered, s.checkedAt = group, err, time.Time{}
	return nil
}

func (d *ServiceDeadlines) attachFilter(ctx context.Context, id ids.Resource, r resources.Resource) (*addrfilter.CgroupFilter, error) {
	confiner, ok := r.(resources.Confiner)
	if !ok {
		return nil, errors.New("this type of resource has no cgroup")
	}
	if err := addrfilter.CheckCgroupSupport(); err != nil {
		return nil, err
	}
	dir, err := confiner.Confine(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.record.add(id, dir); err != nil {
		return nil, err
	}
	return addrfilter.AttachCgroupFilter(dir)
}

// checkCoverage finds out whether the deadline applies to a running resource, if a check is due. d may be nil.
func (d *ServiceDeadlines) checkCoverage(ctx context.Context, c state.ResourceConfig, r resources.Resource) (unknown resources.Coverage) {
	if d == nil || !c.HasServiceDeadline() {
		return unknown
	}
	s, due := d.beginCheck(c.ID)
	if !due {
		return unknown
	}
	ctx, cancel := context.WithTimeout(ctx, coverageTimeout)
	defer cancel()
	gap, err := s.findGap(ctx, r)
	if d.countFailedSearches(c.ID, err) >= maxFailedSearches {
		return resources.Coverage{Checked: true, Gap: "its processes cannot be checked: " + flattenError(err).Error()}
	}
	return resources.Coverage{Checked: err == nil, Gap: gap}
}

// countFailedSearches notes the result of a search, and returns how many in a row have failed.
func (d *ServiceDeadlines) countFailedSearches(id ids.Resource, err error) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[id]
	if s == nil {
		return 0
	}
	s.failedSearches++
	if err == nil {
		s.failedSearches = 0
	}
	return s.failedSearches
}

// beginCheck returns a copy of a service that this process has started, if its next check is due.
func (d *ServiceDeadlines) beginCheck(id ids.Resource) (guardedService, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[id]
	if s == nil || s.group == "" || time.Since(s.checkedAt) < coverageInterval {
		return guardedService{}, false
	}
	s.checkedAt = time.Now()
	return *s, true
}

func (s *guardedService) findGap(ctx context.Context, r resources.Resource) (string, error) {
	if s.unfiltered != nil {
		return flattenError(s.unfiltered).Error(), nil
	}
	attached, err := s.filter.IsAttached()
	switch {
	case err != nil:
		return "", err
	case !attached:
		return "its cgroup has lost the packet filter; use 'picket group restart'", nil
	}
	return r.(resources.Confiner).Escape(ctx)
}

// wasSilentSince reports whether a service of the group has been past its deadline since the given time. d may be nil.
func (d *ServiceDeadlines) wasSilentSince(st state.State, group ids.Group, since time.Duration) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	now := deadline.Now()
	g := st.Group(group)
	for id, s := range d.byID {
		isInherited := s.group == "" && g != nil && slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return r.ID == id })
		if (s.group == group || isInherited) && (s.isSilent(now) || s.resumedAt >= since) {
			return true
		}
	}
	return false
}

// CheckServiceDeadline returns why this machine cannot apply a deadline to a resource, or nil.
func (insp *Inspector) CheckServiceDeadline(c state.ResourceConfig) error {
	if err := addrfilter.CheckCgroupSupport(); err != nil || c.Systemd != nil {
		return err
	}
	programs, err := insp.programs.get(insp.opts)
	if err != nil {
		return err
	}
	return programs.CheckCgroups()
}

// mustStartWithFilter reports whether a start must fail if its filter cannot be attached, because the group would fail over until the log
// records that. A service that is already running is not stopped for this, and neither is one on a machine that never had filters.
func (r *Resources) mustStartWithFilter(c state.ResourceConfig, req resources.Request) bool {
	if req.Adopt || !c.HasServiceDeadline() {
		return false
	}
	s := r.opts.State()
	g := s.Group(req.Group)
	if g == nil {
		return false
	}
	// An instance keeps the configuration from which it was created, so only the log has the current value of MayEscape.
	isRequired := func(held state.ResourceConfig) bool { return held.ID == c.ID && state.NeedsCoverage(g.Held, &held) }
	return slices.ContainsFunc(g.Held, isRequired) && r.CheckServiceDeadline(c) == nil
}

// cgroupRecord lists the cgroups that may have a packet filter in this boot. The next daemon needs it to move their deadlines
// before it has adopted the services, which it does not do at all in maintenance mode.
type cgroupRecord struct {
	path string
	boot ids.Boot

	mu      sync.Mutex
	cgroups map[ids.Resource]string
}

// cgroupRecordLine is the format of a line of the file: the boot ID, the resource and the cgroup's directory.
const cgroupRecordLine = "%q %q %q\n"

func readCgroupRecord(dir string, boot ids.Boot) *cgroupRecord {
	r := &cgroupRecord{path: filepath.Join(dir, "service-filters"), boot: boot, cgroups: map[ids.Resource]string{}}
	text, _ := os.ReadFile(r.path) // The adoption of a service finds its filter even without the file.
	for line := range strings.Lines(string(text)) {
		var writtenIn, id, cgroup string
		if _, err := fmt.Sscanf(line, cgroupRecordLine, &writtenIn, &id, &cgroup); err == nil && ids.Boot(writtenIn) == boot {
			r.cgroups[ids.Resource(id)] = cgroup
		}
	}
	return r
}

// add writes the file only at the first start of a resource in a boot.
func (r *cgroupRecord) add(id ids.Resource, cgroup string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cgroups[id] == cgroup {
		return nil
	}
	next := maps.Clone(r.cgroups)
	maps.DeleteFunc(next, func(_ ids.Resource, other string) bool { return other == cgroup }) // The resource had another ID.
	next[id] = cgroup
	var text []byte
	for id, cgroup := range next {
		text = fmt.Appendf(text, cgroupRecordLine, string(r.boot), string(id), cgroup)
	}
	if err := atomicfile.WriteUnsynced(r.path, text, 0o600); err != nil {
		return fmt.Errorf("cannot record its cgroup: %w", err)
	}
	r.cgroups = next
	return nil
}
