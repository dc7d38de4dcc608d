package node

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Two nodes that begin a cluster before they reach each other make two clusters with one id. The younger one reports
// it, stops writing, and joins the other with the steps that it shows. A node whose disk is not mounted begins no third
// cluster, and cannot take the place of the node that it was.
func TestTwoClustersWithOneID(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	certs := externalCertificates(t, "n0", "n1")
	dead, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never answers
	if err != nil {
		t.Fatal(err)
	}
	defer dead.Close()
	first := ""
	c := nodetest.NewInRealTime(t)
	c.TextOf = func(i int) string {
		tls := fmt.Sprintf("{cert: %q, key: %q, ca: %q}", filepath.Join(certs, fmt.Sprintf("n%d.crt", i)), filepath.Join(certs, fmt.Sprintf("n%d.key", i)), filepath.Join(certs, "ca.crt"))
		return oneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", nodes: [n0, n1], tls: %s, join: [%s\"127.0.0.1:%d\", \"127.0.0.1:%d\"]}\n",
			c.Nodes[i].Port, tls, first, c.Nodes[0].Port, c.Nodes[1].Port)
	}
	old, young := c.Add(), c.Add()
	for _, m := range c.Nodes {
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
			t.Fatal(begun, err)
		}
	}
	old.Start()
	first = fmt.Sprintf("%q, ", dead.Addr())
	young.Start()
	first = ""
	c.Await("the younger yields", func() bool {
		return inside(young).own.Load().members.Others.WhyYields() != "" && inside(young).own.Load().publishing.whyFrozen() != "" && inside(young).ready() != nil
	})
	c.Await("the older knows", func() bool { return inside(old).own.Load().members.Others.Troubles() != nil })
	if inside(old).own.Load().members.Others.WhyYields() != "" || inside(old).own.Load().publishing.whyFrozen() != "" || inside(old).own.Load().members.WritesAlone() {
		t.Errorf("the older one says %q", inside(old).own.Load().members.Others.WhyYields())
	}
	old.End()
	if inside(young).own.Load().members.Others.Find(t.Context()); inside(young).own.Load().members.Others.WhyYields() == "" {
		t.Error("the younger writes again as soon as the older does not answer")
	}
	old.Start()
	said := regexp.MustCompile("`mv (\\S+) (\\S+)`").FindStringSubmatch(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "))
	if said == nil {
		t.Fatalf("it names no command: %v", rota.TroubleTexts(inside(young).Troubles()))
	}
	again := func(lose func() error) {
		t.Helper()
		young.End()
		if err := lose(); err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(young.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := membership.BecomeMember(t.Context(), young.Config(), quiet, membership.BecomeMemberOptions{Bootstrap: true}); err == nil || !strings.Contains(err.Error(), "without --bootstrap") {
			t.Errorf("rota run --bootstrap beside a cluster: %v", err)
		}
		young.Start()
	}
	again(func() error { return os.Rename(said[1], said[2]) })
	t.Cleanup(func() { _ = os.RemoveAll(said[2]) })
	c.Await("it is of the older cluster, and has a vote", func() bool {
		return inside(young).mode.Status().Voter && inside(old).own.Load().members.Others.Troubles() == nil
	})

	// The leader learns the key of a new member within seconds. Without the key, it could not refuse the certificate later.
	key := state.NodeKey{Node: inside(young).mode.Status().NodeID, Hash: inside(young).own.Load().net.Credentials.Identity().Key}
	c.Await("the state has the key of its certificate", func() bool { return old.State().Members().HasKey(key) })

	// With two voters nothing can be ordered without the other, so it loses its vote before its disk is removed.
	if _, err := inside(old).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpDemote, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	again(func() error { return os.RemoveAll(young.Dir) })
	c.Await("it says that its disk is missing", func() bool {
		return strings.Contains(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "), "`rota cluster remove n1`")
	})
	if young.State().Index() != 0 {
		t.Error("it was fed what was meant for the one before")
	}
	if _, err := inside(old).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	c.Await("it says which certificate is to be replaced", func() bool {
		return strings.Contains(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "), filepath.Join(certs, "n1.crt"))
	})
	replaceCertificate(t, certs, "n1")
	c.Await("it is taken in anew", func() bool { return inside(young).mode.Status().Voter })
}

// A node without data begins no cluster with --bootstrap if others call it as a member.
func TestCalledAsMember(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	cl := nodetest.StartInRealTime(t, 2, func(int) string { return oneService })
	lost := cl.Nodes[1]
	if _, err := inside(cl.Nodes[0]).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpDemote, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	lost.End()
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	begin := func(c *config.Config, anew bool) error {
		return membership.BecomeMember(t.Context(), c, quiet, membership.BecomeMemberOptions{Bootstrap: true, Anew: anew})
	}
	if err := begin(lost.Config(), false); err == nil || !strings.Contains(err.Error(), "`rota cluster remove n1`") {
		t.Errorf("%v", err)
	}
	if _, err := membership.FindEarlierCluster(t.Context(), lost.Config(), func(c *config.Config) *config.Config { return c }); err == nil || !strings.Contains(err.Error(), "`rota cluster bootstrap --anew`") {
		t.Errorf("who types it is told %v", err)
	}
	if _, err := os.Stat(lost.Dir); err == nil {
		t.Error("it began something")
	}
	if err := begin(lost.Config(), true); err != nil {
		t.Errorf("asked for another cluster: %v", err)
	}
	lost.Port = peers.FreePort(t)
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	if err := begin(lost.Config(), false); err != nil {
		t.Errorf("where nobody calls: %v", err)
	}
}
