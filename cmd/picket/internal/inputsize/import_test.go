package inputsize

// pacemakerSyntax holds the parts of a configuration in one syntax. Each constraint makes r<j> depend on r<i>.
type pacemakerSyntax struct{ head, resource, ordersHead, order, colocationsHead, colocation, tail string }

var (
	xmlSyntax = pacemakerSyntax{
		head:       `<cib><configuration><nodes><node uname="a"/><node uname="b"/></nodes><resources>` + "\n",
		resource:   `<primitive id="r<i>" class="ocf" provider="heartbeat" type="Dummy"/>` + "\n",
		ordersHead: "</resources><constraints>\n",
		order:      `<rsc_order id="o<i>" first="r<i>" then="r<j>"/>` + "\n",
		colocation: `<rsc_colocation id="c<i>" rsc="r<j>" with-rsc="r<i>" score="INFINITY"/>` + "\n",
		tail:       "</constraints></configuration></cib>\n",
	}
	pcsSyntax = pacemakerSyntax{
		head:            "Cluster Name: c\nPacemaker Nodes:\n a b\nResources:\n",
		resource:        " Resource: r<i> (class=ocf provider=heartbeat type=Dummy)\n",
		ordersHead:      "Ordering Constraints:\n",
		order:           "  start r<i> then start r<j> (kind:Mandatory)\n",
		colocationsHead: "Colocation Constraints:\n",
		colocation:      "  r<j> with r<i> (score:INFINITY)\n",
	}
	crmSyntax = pacemakerSyntax{
		head:       "node a\nnode b\n",
		resource:   "primitive r<i> Dummy\n",
		order:      "order o<i> Mandatory: r<i> r<j>\n",
		colocation: "colocation c<i> inf: r<j> r<i>\n",
	}
)

func (s pacemakerSyntax) resources(n int) text { return join(s.head, numbered(n, s.resource)) }

func (s pacemakerSyntax) chain(resources, orders, colocations int) text {
	return join(s.resources(resources), s.ordersHead, numbered(orders, s.order), s.colocationsHead, numbered(colocations, s.colocation), s.tail)
}

func (s pacemakerSyntax) samples() []sample {
	return []sample{
		{"largest chain", accepted, s.chain(1024, 1023, 1023)},
		{"chain of 1025", faulty, s.chain(1025, 1024, 1024)},
		{"chain of 4096", faulty, s.chain(4096, 4095, 4095)},
		{"chain of 5000", costly + "4096 resources", s.chain(5000, 4999, 4999)},
		{"largest order", accepted, s.chain(256, 255, 0)},
		{"order of 257", faulty, s.chain(257, 256, 0)},
		{"order of 1024", faulty, s.chain(1024, 1023, 0)},
		{"constraints above", "50000 constraints", s.chain(2, 50_001, 0)},
		{"constraints below", faulty, s.chain(2, 50_000, 0)},
	}
}

var xmlSamples = []sample{
	{"file above", "16777216 bytes", repeat(16<<20+1, "<")},
	{"largest status", accepted, join(xmlSyntax.chain(256, 0, 0), "<status>", repeat(50_000, "<lrm_rsc_op", numbered(14, ` attribute<i>="0:0;12"`), "/>\n"), "</status>")},
	{"elements", "400000 elements", repeat(4_000_000, "<a/>")},
	{"elements below", faulty, join(xmlSyntax.chain(1, 0, 0), repeat(399_000, "<a/>\n"))},
	{"nesting", "64 levels", repeat(5_000_000, "<a>")},
	{"truncated", faulty, join(xmlSyntax.head, "<status>", repeat(50_000, "<lrm_rsc_op", numbered(14, ` attribute<i>="0:0;12"`), "/>\n"))},
	{"nested status", "64 levels", join("<status>", repeat(5_000_000, "<a>"))},
	{"attributes", costly + "1000000 attributes", join("<a", repeat(2_500_000, ` a="b"`), "/>")},
	{"parameters", costly + "4096 settings", join(xmlSyntax.head, "<primitive><instance_attributes>", repeat(390_000, `<nvpair name="a" value="b"/>`+"\n"), "</instance_attributes></primitive></resources></configuration></cib>")},
	{"nodes", costly + "4096 node", numbered(300_000, `<node uname="n<i>"/>`+"\n")},
	{"references", costly + "400000 elements", join(`<meta_attributes id="m">`, numbered(4000, `<nvpair name="p<i>" value="x"/>`), "</meta_attributes>",
		numbered(4000, `<primitive id="r<i>"><meta_attributes id-ref="m"/></primitive>`))},
}

var pcsSamples = []sample{
	{"nesting", costly + "64 levels", staircase(5000, "Group: g\n")},
	{"nodes", costly + "4096 node entries", join("Cluster Name: c\nPacemaker Nodes:\n", numbered(100_000, " n<i>"))},
	{"parameters", costly + "4096 settings", join(pcsSyntax.resources(1), "  Attributes:\n", numbered(390_000, "   p<i>=x\n"))},
	{"long value", faulty, join(pcsSyntax.resources(1), "  Attributes: p=x", repeat(400_000, " x"))},
	{"wrapped value", faulty, join(pcsSyntax.resources(1), "  Attributes: p=x-\n", repeat(100_000, "x-\n"))},
	{"unknown lines", faulty, join(pcsSyntax.resources(1), repeat(100_000, "x a=b\n"))},
}

var crmSamples = []sample{
	{"lines", costly + "500000 lines", repeat(16<<20, "\n")},
	{"lines below", accepted, join(crmSyntax.resources(1), repeat(499_000, "\n"))},
	{"long line", costly + "1048576 bytes", join("group g", repeat(8_000_000, " a"))},
	{"words", costly + "500000 words", repeat(80_000, "tag t", repeat(100, " a"), "\n")},
	{"unknown lines", faulty, join(crmSyntax.resources(1), repeat(100_000, "x a=b\n"))},
	{"inline XML", costly + "500000 words", repeat(15, "xml ", repeat(250_000, "<a/>"), "\n")},
	{"on one line", costly + "4096 resources", numbered(40_000, "primitive r<i> Dummy ")},
	{"remote nodes", costly + "4096 node", join(crmSyntax.head, numbered(5000, "node n<i>:remote\n"))},
	{"17 nodes", "at most 16", numbered(17, "node n<i>\n")},
	{"parameters", costly + "4096 settings", join("primitive r Dummy params \\\n", numbered(240_000, " p<i>=x \\\n"))},
	{"parameters below", faulty, join(crmSyntax.head, numbered(16, "primitive r<i> Dummy params", numbered(4000, " p<i>=x"), "\n"))},
	{"operations below", accepted, join(crmSyntax.head, numbered(4, "primitive r<i> Dummy", numbered(4000, " op monitor interval=<j>"), "\n"))},
	{"defaults", accepted, join(crmSyntax.chain(1024, 1023, 1023), "rsc_defaults", numbered(300, " p<i>=x"))},
	{"template", costly + "400000 elements", join("rsc_template t Dummy params", numbered(4000, " p<i>=x"), "\n", numbered(4000, "primitive r<i> @t\n"))},
	{"tags", "50000 relations", join(crmSyntax.resources(4000), "tag t", numbered(4000, " r<i>"), "\norder o Mandatory:", repeat(4000, " t"))},
	{"sets", "50000 relations", join(crmSyntax.resources(4000), "colocation c -inf:", numbered(4000, " r<i>"))},
	{"largest sets", accepted, join(crmSyntax.resources(180), "colocation c -inf:", numbered(180, " r<i>"))},
	{"optional sets", faulty, join(crmSyntax.resources(256), "colocation c -5:", numbered(256, " r<i>"))},
	{"alternatives", faulty, join(crmSyntax.resources(256), "order o Mandatory: [", numbered(200, " r<i>"), " ] (", numbered(200, " r<j>"), " )")},
	{"wide group", faulty, join(crmSyntax.resources(1024), "group g", numbered(1024, " r<i>"), " meta ordered=false")},
	{"wide group above", costly + "1024 resources", join(crmSyntax.resources(4000), "group g", numbered(4000, " r<i>"), " meta ordered=false")},
	{"clones", costly + "512 clones", join(crmSyntax.resources(2000), numbered(2000, "clone k<i> r<i>\norder o<i> Mandatory: k<i> k<j>\n"))},
	{"pairs of groups", costly + "50000 pairs", join(crmSyntax.head, numbered(2, numbered(2000, "primitive r<<i>>x<i> Dummy\n"),
		"group g<i>", numbered(2000, " r<<i>>x<i>"), " meta collocated=false\n"), "order o Mandatory: g0 g1\n")},
	{"stopped chain", faulty, join(crmSyntax.resources(4000), "primitive r4000 Dummy meta target-role=Stopped\n",
		numbered(4000, "colocation c<i> inf: r<i> r<j>\n"))},
	{"stopped addresses", faulty, join(crmSyntax.head, numbered(4000, "primitive r<i> IPaddr2 ip=<ip> nic=e cidr_netmask=8 meta target-role=Stopped\n"))},
	{"chain of groups", accepted, join(crmSyntax.resources(256), numbered(256, "group g<i> r<i>\nlocation l<i> g<i> 5: b\n"), numbered(255, crmSyntax.colocation))},
	{"fence devices", faulty, join(crmSyntax.head, numbered(4000, "primitive f<i> stonith:fence_ipmilan ip=<ip> pcmk_host_list=a\n"))},
}

const (
	instanceHead = "vrrp_instance v {\ninterface eth0\nvirtual_router_id 1\n"
	instance     = "vrrp_instance v<i> {\ninterface eth0\nvirtual_ipaddress {\n<ip>/8\n}\n}\n"
)

var keepalivedSamples = []sample{
	{"file above", "1048576 bytes", repeat(1<<20+1, "#")},
	{"largest instances", accepted, numbered(256, instance)},
	{"instances above", "256 instances", numbered(257, instance)},
	{"instances", "256 instances", numbered(8000, instance)},
	{"largest addresses", accepted, join(instanceHead, "virtual_ipaddress {\n", numbered(1024, "<ip>/8\n"), "}}")},
	{"addresses below", faulty, join(instanceHead, "virtual_ipaddress {\n", numbered(4096, "<ip>/8\n"), "}}")},
	{"addresses", costly + "4096 virtual", join(instanceHead, "virtual_ipaddress {\n", numbered(49_000, "<ip>/8\n"), "}}")},
	{"peers", costly + "256 peers", join(instanceHead, "unicast_peer {\n", numbered(4000, "<ip>\n"), "}}")},
	{"checks", costly + "4096 checks", numbered(25_000, "vrrp_script s<i> { script /bin/c<i> }\n")},
	{"checks below", faulty, join(numbered(4096, "vrrp_script s<i> { script /bin/c<i> }\n"), instanceHead, "track_script {\n", numbered(4096, "s<i>\n"), "}}")},
	{"sync groups below", accepted, join(numbered(256, instance), numbered(4096, "vrrp_sync_group g<i> { group { v<i> } }\n"))},
	{"virtual servers", accepted, join(numbered(1, instance), numbered(14_000, "virtual_server <ip> 80 { real_server <ip> 80 { weight 1 } }\n"))},
	{"repeated settings", accepted, join(numbered(1, instance), instanceHead, numbered(24_000, "priority 5\ngarp_master_delay <i>\n"), "}")},
	{"unknown keywords", faulty, numbered(50_000, "keyword<i> x\n")},
	{"lines", "50000 lines", repeat(499_000, "a\n")},
	{"sequences", "50000 lines", join("~SEQ(a, 99999) ~SEQ(b, 99999) ~SEQ(c, 99999) x\n")},
	{"wide sequence", costly + "250000 words", join("~SEQ(a, 49000)", repeat(4000, " a{}"))},
	{"long sequence", costly + "8388608 bytes", join("~SEQ(a, 49000) ", repeat(16_000, "a"))},
	{"definitions", "16384 bytes", join("$a0=x\n", numbered(20, "$a<j>=${a<i>}${a<i>}\n"), "$a20\n")},
	{"includes itself", "24 deep", repeat(5000, "include keepalived.conf\n")},
	{"conditions", "at most 16", numbered(49_000, "@n<i> a\n")},
	{"nesting", costly + "1024 deep", repeat(49_000, "a { a { a { a {\n")},
	{"long line", "16384 bytes", repeat(500_000, "a ")},
}

var includeSamples = []sample{
	{"checks", "50000 lines", repeat(1000, "vrrp_script s { script /bin/x }\n")},
	{"each other", "24 deep", join("include *.inc\n")},
}

var haConfigSamples = []sample{
	{"file above", "1048576 bytes", repeat(1<<20+1, "#")},
	{"largest nodes", accepted, join("node a", numbered(15, " n<i>"))},
	{"nodes", "16 nodes", numbered(80_000, "node n<i>\n")},
	{"long line", costly + "8192 directives", join("ping", numbered(75_000, " <ip>"))},
	{"ping nodes below", accepted, join("node a b\n", numbered(4000, "ping <ip>\n"))},
	{"errors", "8192 directives", repeat(499_000, "a\n")},
	{"errors below", accepted, join("node a b\n", numbered(4000, "word<i> x\n"))},
}

var haResourcesSamples = []sample{
	{"largest", accepted, numbered(256, "a", numbered(4, " 10.1.<<i>>.<j>/8/eth0"), "\n")},
	{"lines", "256 resource lines", numbered(40_000, "a <ip>/8/eth0\n")},
	{"resources", costly + "4096 resources", numbered(256, "a", numbered(64, " 10.1.<<i>>.<j>/8/eth0"), "\n")},
	{"resources and lines", "256 resource lines", numbered(300, "a", numbered(20, " s<<i>>x<i>"), "\n")},
	{"resources below", faulty, numbered(256, "a", numbered(16, " 10.1.<<i>>.<j>/8/eth0"), "\n")},
	{"shared services", faulty, numbered(256, "a", numbered(15, " s<<i>>x<i>"), " nfs\n")},
	{"continued line", "at most 64", repeat(260_000, "a \\\n")},
	{"arguments", faulty, join("a x", repeat(340_000, "::a"))},
	{"errors", "4096 resources", repeat(260_000, "x y\n")},
}
