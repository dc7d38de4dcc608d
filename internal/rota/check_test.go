package rota

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/util/text"
)

// Equal checks with the same name are stored once.
func TestCheckSet(t *testing.T) {
	var set CheckSet
	base := Check{Name: "web", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}
	first := set.Share(base)
	if base.Name, base.Path = "other", "/"; first.Name != "web" || first.Path != "" {
		t.Errorf("whoever gave the check can still change it: %+v", first)
	}
	for _, c := range []struct {
		check Check
		same  bool
	}{
		{*first, true},
		{Check{Name: "web", Kind: KindHTTPS, Port: 443, Path: "/", Timing: DefaultTiming()}, true},
		{Check{Name: "shop", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}, false},
		{Check{Name: "web", Kind: KindHTTPS, Port: 444, Timing: DefaultTiming()}, false},
	} {
		if got := set.Share(c.check); (got == first) != c.same || got.Key() != c.check.Key() || got.Name != c.check.Name {
			t.Errorf("%+v: got %+v", c.check, got)
		}
	}
}

// For every check, the id of its target is shown without secrets, and equals the id of the shown check.
func TestTargetsAreShownLikeTheirChecks(t *testing.T) {
	const secret = "q7Z9x2W4v6T8s1R3"
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	address := netip.MustParseAddr("2001:db8::1")
	for range 5_000 {
		c := Check{
			Kind: KindHTTP, Port: uint16(r.IntN(2) * 80), Timing: DefaultTiming(), Host: pick("", "www.example.org"),
			Path: pick("", "/", "/a", ":b", "\"/c", "/#d&e=f", "/?q={\"a\":1}&", "/<b>`'") + pick("", "?x=1", "?token="+secret, "?a=1&x="+secret, "/"+secret+"/b", "#token="+secret),
			Data: pick("", "a", "\"&send=\"", secret), Send: pick("", "PING\r\n", "AUTH "+secret+"\r\n"),
			Header: []Header{{Name: pick("X-Token", "Cookie", "a:b"), Value: pick("", secret)}, {Name: "Accept", Value: pick("*/*", "http://a/?pw="+secret, "\"#&")}},
			Body:   pick("", "://", "https://a/?token="+secret+" \"x\"", "\"&data=\""),
		}
		if strings.HasPrefix(c.Path, "/") { // as in the configuration
			c.Name = c.Describe()
		}
		id := string(NewTarget(address, c).ID)
		got, want := text.Hide(id), string(NewTarget(address, c.Shown()).ID)
		if c.Body == "" && got != want {
			t.Fatalf("%s\nis shown as %s\nand the check as %s", id, got, want)
		}
		if shown := c.Shown(); strings.Contains(got+shown.Name+shown.Path+shown.Data+shown.Send+shown.Header[0].Value+shown.Header[1].Value, secret) {
			t.Fatalf("%s\nis shown as %s, and the check as %+v", id, got, shown)
		}
		if again := text.Hide(got); again != got {
			t.Fatalf("%s\nis hidden again as %s", got, again)
		}
	}
}

func TestSendHexIsHidden(t *testing.T) {
	c := Check{Kind: KindUDP, Port: 1, SendHex: "c0ffee"}
	if shown := text.Hide(string(NewTarget(netip.IPv6Loopback(), c).ID)) + c.Shown().SendHex; strings.Contains(shown, c.SendHex) {
		t.Error(shown)
	}
}
