package config

import (
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

const watchdogExample = "'- watchdog: {}', or '- watchdog: {timeout: 10s}'"

// readWatchdogEntry reports whether n is the watchdog entry of a fence list and, if so, returns its settings.
func (r *clusterReader) readWatchdogEntry(node ids.Node, n *yaml.Node) (w *state.WatchdogConfig, isWatchdog bool) {
	if s, ok := scalarText(n); ok && s == "watchdog" {
		r.fail(n, "write "+watchdogExample, "the watchdog entry of %s needs a colon", node)
		return &state.WatchdogConfig{}, true
	}
	if !slices.Contains(mappingKeys(n), "watchdog") {
		return nil, false
	}
	w = &state.WatchdogConfig{}
	for _, f := range r.readMapping(n, "a watchdog of "+string(node), watchdogExample) {
		switch f.name {
		case "watchdog":
			r.readWatchdogOptions(node, f, w)
		case "level":
			r.fail(f.key, "remove the level",
				"the watchdog of %s cannot have a level, because it runs in parallel with all levels and the first to confirm the node down wins",
				node)
		case "ipmitool", "identity", "agent", "params":
			r.fail(f.key, "split it into two entries, each starting with '- '",
				"'%s' and 'watchdog' of %s are in the same entry", f.name, node)
		default:
			r.checkKey(f, "a watchdog entry of "+string(node), keySet{
				known: []string{"watchdog"},
				hints: map[string]string{
					"timeout": "write '- watchdog: {timeout: 10s}'", "pretimeout": "write '- watchdog: {pretimeout: 2s}'"},
			})
		}
	}
	return w, true
}

type watchdogReader struct {
	*clusterReader
	*state.WatchdogConfig
	subject string
}

var watchdogKeys = clusterfile.Keys[watchdogReader]{
	{
		Name: "timeout", Default: "[`timing: watchdog`](cluster-configuration.md#timing-and-heartbeat)",
		Doc: "This node's watchdog timeout, in whole seconds from 1s to 10m. It cannot be shorter than [`timing: " +
			"lease`](cluster-configuration.md#timing-and-heartbeat).",
		Value: custom(schema.Duration, func(r *watchdogReader, f field) {
			r.Timeout = r.readWatchdogSeconds(f, r.subject+": timeout", 10*time.Second)
		}),
	},
	{
		Name: "pretimeout",
		Doc: "How long before the reset the kernel should panic, if the driver supports this. It can be " +
			"from 1s to 10m, and must be shorter than `timeout`.",
		Value: custom(schema.Duration,
			func(r *watchdogReader, f field) {
				r.Pretimeout = r.readWatchdogSeconds(f, r.subject+": pretimeout", 2*time.Second)
			}),
	},
}

// readWatchdogOptions reads the value of the key "watchdog" into w. An empty value is equivalent to {}.
func (r *clusterReader) readWatchdogOptions(node ids.Node, f field, w *state.WatchdogConfig) {
	subject := "watchdog of " + string(node)
	r.nodeAt["watchdog/"+string(node)] = f.key
	if s, _ := scalarText(f.val); slices.Contains(wordsForOff, strings.ToLower(s)) {
		r.fail(f.val, "remove it; a node without this entry uses no watchdog", "the %s cannot be set to '%s'", subject, clip(s))
		return
	}
	var fields []field
	for _, k := range r.readMapping(f.val, "the "+subject, "{}, or {timeout: 10s}") {
		if k.name == "device" {
			r.fail(k.key,
				"remove it, and set 'watchdog' in "+DefaultConfigPath+" on "+string(node)+" to the path of the device",
				"the watchdog device of %s belongs in its node configuration, not in the cluster configuration", node)
			continue
		}
		if r.checkKey(k, "the "+subject, keySet{known: watchdogKeys.Names()}) {
			fields = append(fields, k)
			r.nodeAt["watchdog/"+string(node)+"/"+k.name] = k.valueOrKey()
		}
	}
	readKeys(r.document, watchdogKeys, "", fields, &watchdogReader{r, w, subject})
}

// readWatchdogSeconds reads a duration that must be a whole number of seconds, because watchdog drivers accept
// no fractions (WDIOC_SETTIMEOUT). It returns def on error.
func (r *clusterReader) readWatchdogSeconds(f field, subject string, def time.Duration) time.Duration {
	errsBefore := len(r.errs) + r.omittedErrs
	v := r.readDuration(f, subject, def, time.Second, state.MaxWatchdogTimeout)
	if len(r.errs)+r.omittedErrs > errsBefore {
		return def
	}
	if v%time.Second != 0 {
		up := v.Truncate(time.Second) + time.Second
		r.fail(f.val, "write "+display.Duration(up), "%s is %s, but must be a whole number of seconds", subject, display.Duration(v))
		return def
	}
	return v
}

// checkWatchdogs checks each node's watchdog timeout against the timing settings, and warns about nodes that
// only a watchdog can fence.
func (r *clusterReader) checkWatchdogs() {
	for i := range r.cfg.Nodes {
		n := &r.cfg.Nodes[i]
		if n.Watchdog == nil {
			continue
		}
		at := r.nodeAt["watchdog/"+string(n.Name)]
		tw := r.cfg.WatchdogTimeout(n.Name)
		if own := r.nodeAt["watchdog/"+string(n.Name)+"/timeout"]; own != nil {
			at = own
		} else if r.timingNodeAt["watchdog"] != nil {
			at = r.timingNodeAt["watchdog"]
		} else if r.timingNodeAt["lease"] != nil {
			at = r.timingNodeAt["lease"]
		}
		if err := state.CheckWatchdogTiming(r.cfg.Timing, n.Name, tw); err != nil {
			r.fail(at,
				"change one of the two; the timing profiles require a watchdog timeout of at least 3s (fastest and fast), 5s (default) or 10s (cautious)",
				"%s", err)
			continue
		}
		if p := n.Watchdog.Pretimeout; p >= tw {
			r.fail(r.nodeAt["watchdog/"+string(n.Name)+"/pretimeout"], "",
				"the pretimeout of %s is %s, but must be less than the timeout of %s", n.Name, display.Duration(p), display.Duration(tw))
		}
		if len(n.Fence) > 0 {
			continue
		}
		w := r.cfg.WatchdogBound(n.Name, false)
		r.warn(r.nodeAt["watchdog/"+string(n.Name)],
			"for faster failover, also give the node a fence device: "+ipmiExample(n.Name),
			"%s can be fenced only by its watchdog, so failover takes up to %s; if the watchdog is not usable (run picket doctor on %s), failover requires manual confirmation",
			n.Name, display.Duration(w.Round(100*time.Millisecond)), n.Name)
	}
}
