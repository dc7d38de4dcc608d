package nodetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TwoSites has services with a main site and a standby site, and checks that decide within a second.
const (
	MainSite, StandbySite = "192.0.2.1", "192.0.2.2"
	TwoSites              = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
notify: [{type: webhook, url: "https://hooks.example.test"}]
defaults: {interval: 1s, timeout: 1s, fall: 1, rise: 1}
services:
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns}
  db.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:81", publish: dns, policy: {failback: manual}}
  other.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:82", publish: bind}
`
	UntilAlone  = leader.LocalAfter + 2*time.Second
	UntilAgreed = 75 * time.Second // an election, and the time that leader.Local gives the other vantages for new probes
)

// InTwoSites runs a test with so many nodes. last is the one at the standby site.
func InTwoSites(t *testing.T, nodes int, test func(t *testing.T, c *Cluster, last *Node)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := Start(t, dir, TwoSites, InMode(Raft, nodes))
		time.Sleep(15 * time.Second)
		c.WantAgreement("www", MainSite)
		test(t, c, c.Nodes[nodes-1])
	})
}

// DrainMainSite drains MainSite in a service of lb.test. here is the flag --here.
func (m *Node) DrainMainSite(service string, here bool) (r api.OverrideReply, err error) {
	err = m.Request("POST overrides", api.OverrideRequest{Match: service + ".lb.test/" + MainSite, Action: "drain", Reason: "a test", Here: here}, &r)
	return r, err
}

// OneStandby has the default timing of checks.
const OneStandby = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
notify: [{type: webhook, url: "https://hooks.example.test"}]
services:
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns}
  db.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:81", publish: dns, policy: {failback: manual}}
`

// WithReplicas runs a test with three replicas, of which the first one leads.
func WithReplicas(t *testing.T, text string, test func(t *testing.T, c *Cluster)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := Start(t, dir, text, InMode(Lease, 3))
		time.Sleep(15 * time.Second)
		test(t, c)
	})
}

// FourOfEachKind returns the configuration of WithDefaultTiming.
func FourOfEachKind() string {
	text := "dns: {listen: \"127.0.0.1:53\", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
	for i := range 4 {
		const service = "  %s%d.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: \"tcp://{}:%d\", publish: dns%s}\n"
		text += fmt.Sprintf(service, "www", i, 80+i, "") + fmt.Sprintf(service, "db", i, 90+i, ", policy: {failback: manual}")
	}
	return text
}

// WithDefaultTiming runs a test with the services www0 to www3 and, with manual failback, db0 to db3. Each has its own check.
func WithDefaultTiming(t *testing.T, name string, mode Mode, nodes int, test func(*Cluster)) {
	t.Run(fmt.Sprint(name, "/", mode, nodes), func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c := Start(t, dir, FourOfEachKind(), InMode(mode, nodes))
			time.Sleep(20 * time.Second)
			test(c)
		})
	})
}

// FaultsText has a service for each kind of failover, and the default timing of checks.
const FaultsText = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
notify: [{type: webhook, url: "https://hooks.example.test", on: [all]}]
services:
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns, policy: {without_leader: failover}}
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
  pool.lb.test: {endpoints: [192.0.2.11, 192.0.2.12, 192.0.2.13], check: "tcp://{}:80", publish: dns, policy: {without_leader: failover}}
  db.lb.test: {` + databases + `, policy: {failback: manual}}
  ledger.lb.test: {` + databases + `, policy: {failback: manual, without_leader: failover}}
  vault.lb.test: {` + databases + `, policy: {failback: strict}}
  orders.lb.test: {endpoints: [192.0.2.31, 192.0.2.32, 192.0.2.33], publish: dns}
  edited.lb.test: {endpoints: [` + FirstEdited + `], publish: dns}
`

const databases = `endpoints: [192.0.2.21, {address: 192.0.2.22, priority: 2}, {address: 192.0.2.23, priority: 3}], check: "tcp://{}:80", publish: dns`

// FirstEdited is the endpoint of edited.lb.test in FaultsText.
const FirstEdited = "198.51.100.1"

// Addresses in FaultsText, and the target of a check of the uplink.
const (
	MainDB, StandbyDB, ThirdDB = "192.0.2.21", "192.0.2.22", "192.0.2.23"
	PoolHost                   = "192.0.2.11"
	UplinkHost                 = "192.0.2.254"
)

var clusterModes = map[string]func(*Cluster){
	"alone": InMode(Alone, 1), "two": InMode(Raft, 2), "three": InMode(Raft, 3), "lease": InMode(Lease, 2),
}

// InModes runs a test in some of the modes alone, two, three and lease, which are separated by spaces.
func InModes(t *testing.T, modes, text string, test func(t *testing.T, c *Cluster, last *Node)) {
	t.Parallel()
	for name := range strings.FieldsSeq(modes) {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := Start(t, dir, text, clusterModes[name])
				time.Sleep(15 * time.Second)
				test(t, c, c.Nodes[len(c.Nodes)-1])
			})
		})
	}
}

// withOffer lets the API define services. Its only service can move between the file and the API.
const (
	MovingKeys   = `{"endpoints": ["192.0.2.1", "192.0.2.2", "192.0.2.3"], "check": "tcp://{}:80", "publish": ["dns", "bind"]}`
	MovingInFile = "services: {www.example.test: " + MovingKeys + "}"
	withOffer    = `dns: {listen: "127.0.0.1:53", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
discover: [{type: api, publish: bind}]
` + MovingInFile
)

// UnderRaftAndLease runs a test with three nodes in each mode. logs has what they all log.
func UnderRaftAndLease(t *testing.T, test func(t *testing.T, c *Cluster, logs *testhelp.Buffer)) {
	for _, mode := range []Mode{Raft, Lease} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			dir, logs := t.TempDir(), new(testhelp.Buffer)
			synctest.Test(t, func(t *testing.T) {
				c := Start(t, dir, withOffer, InMode(mode, 3), func(c *Cluster) { c.Logs = logs })
				time.Sleep(15 * time.Second)
				test(t, c, logs)
			})
		})
	}
}

// TargetsBlock returns a discover block whose file has one target for the service found.lb.test.
func TargetsBlock(t *testing.T, address string) string {
	path := filepath.Join(t.TempDir(), "targets.json")
	WriteTarget(t, path, address)
	return TargetsBlockOf(path)
}

// TargetsBlockOf is TargetsBlock for the file at path.
func TargetsBlockOf(path string) string {
	return `{type: file, name: found, path: "` + path + `", service: found.lb.test, publish: dns}`
}

// WriteTarget writes a file of targets with one address.
func WriteTarget(t *testing.T, path, address string) {
	if err := os.WriteFile(path, []byte(`[{"targets": ["`+address+`"]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
}

// BINDWithoutLeader is a value for Machines.BIND with which a node without a leader writes a failover.
const BINDWithoutLeader = DefaultBIND

// BINDOnlyByLeader is a value for Machines.BIND with which only a leader writes.
const BINDOnlyByLeader = DefaultBIND + ", without_leader: keep"

// WeekText has the services on which the alerts are tested.
const WeekText = `checks:
  alive: {type: tcp, port: 80}
  ping: {type: tcp, port: 81, role: observe}
services:
  www.example.test: {endpoints: [192.0.2.10, 192.0.2.11, 192.0.2.12], checks: [alive], publish: [bind, slow, trial]}
  api.example.test: {endpoints: [192.0.2.20, 192.0.2.21], checks: [alive, ping], publish: [bind]}
  old.example.test: {endpoints: [192.0.2.30], checks: [alive], publish: [bind], disabled: false}
`
