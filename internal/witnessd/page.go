package witnessd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/picket-ha/picket/internal/api/server"
)

// ServeStatusPage serves a read-only status page over HTTP until ctx is done. It serves the text that render returns
// at /, and Prometheus metrics at /metrics.
func (w *Witness) ServeStatusPage(ctx context.Context, ln net.Listener, render func(List) string) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", "text/plain; charset=utf-8")
		out.Header().Set("Refresh", "10")
		_, _ = io.WriteString(out, render(w.List()))
	})
	mux.HandleFunc("GET /metrics", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", server.MetricsType)
		w.List().writeMetrics(out)
	})
	srv := &http.Server{Handler: mux, ReadTimeout: firstRequestTimeout, WriteTimeout: firstRequestTimeout, MaxHeaderBytes: firstRequestMaxBytes}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	_ = srv.Serve(server.LimitConnections(ln, 8))
}

// writeMetrics writes the list in the Prometheus text format.
func (l List) writeMetrics(out io.Writer) {
	const head = "# HELP picket_witness_%s %s\n# TYPE picket_witness_%[1]s gauge\n"
	number := map[bool]int{true: 1}
	fmt.Fprintf(out, head, "writable", "Whether the witness server can write vote claims to disk.")
	fmt.Fprintln(out, "picket_witness_writable", number[l.Trouble == ""])
	fmt.Fprintf(out, head, "cluster_state", "Always 1; the state label is the state that picket witness list shows.")
	for _, c := range l.Clusters {
		fmt.Fprintf(out, "picket_witness_cluster_state{name=%q,state=%q} 1\n", c.Name, c.State)
	}
	fmt.Fprintf(out, head, "node_missed", "Whether the node has not contacted the witness server for a minute.")
	for _, c := range l.Clusters {
		for _, n := range c.Nodes {
			fmt.Fprintf(out, "picket_witness_node_missed{name=%q,node=%q,key=%q} %d\n", c.Name, n.Name, n.Key, number[n.Missed])
		}
	}
}
