package progress

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

func TestPropagationStep(t *testing.T) {
	e := status.EndpointView{Endpoint: netip.MustParseAddr("192.0.2.1")}
	now := time.Unix(0, 0)
	for i, c := range []struct {
		publisher string
		leaving   witness.LeavingData
		want      string
	}{
		{"knot", witness.LeavingData{}, "does not check the name servers of publisher bind"},
		{"bind", witness.LeavingData{Data: "192.0.2.2", Proven: true}, "bind has not removed it yet"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Unseen: []string{"ns2"}}, "not confirmed by ns2"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Proven: true, Until: now.Add(time.Second)}, "caches may have it until 00:00:01Z"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Proven: true, Until: now}, drained},
	} {
		seen := []witness.Propagation{{Publisher: c.publisher, At: now, Leaving: []witness.LeavingData{c.leaving}}}
		got := DrainFacts{Publish: []string{"bind"}, Seen: seen}.Drained(e)
		if !strings.Contains(got.Text, c.want) || got.Done != (c.want == drained) {
			t.Errorf("case %d: got %+v, want %q", i, got, c.want)
		}
	}
}

func TestKubernetesDrainStep(t *testing.T) {
	e := status.EndpointView{Service: "web", Endpoint: netip.MustParseAddr("192.0.2.1")}
	for i, c := range []struct {
		kind, has, want string
	}{
		{"rfc2136", "192.0.2.2", "removed from the answer; not watched"},
		{"kubernetes-service", "192.0.2.1", "removed from the answer; still in the status of the Service"},
		{"kubernetes-service", "192.0.2.2", "DRAINED: removed from the status of the Service"},
	} {
		publishers := []status.PublisherStatus{{Publisher: "p", Type: c.kind, Zones: []status.PublishedZone{{Records: []rota.RRset{{Name: "web.", Data: []string{c.has}}}}}}}
		got := DrainFacts{Publish: []string{"p"}, Unwatched: "not watched", Publishers: publishers}.Drained(e)
		if got.Text != c.want || got.Done != strings.HasPrefix(c.want, drained) {
			t.Errorf("case %d: got %+v, want %q", i, got, c.want)
		}
	}
}

func TestUnreadIsNotDrained(t *testing.T) {
	e := status.EndpointView{Service: "web", Endpoint: netip.MustParseAddr("192.0.2.1")}
	others := []rota.RRset{{Name: "web.", Data: []string{"192.0.2.2"}}}
	for what, c := range map[string]struct {
		publish []string
		zones   []status.PublishedZone
	}{
		"a follower":           {[]string{"p"}, nil},
		"a former leader":      {[]string{"p"}, []status.PublishedZone{{State: "standby", Records: others}}},
		"a new leader":         {[]string{"p"}, []status.PublishedZone{{State: "unread"}}},
		"no API server":        {[]string{"p"}, []status.PublishedZone{{State: "failing"}}},
		"unasked name servers": {[]string{"p", rota.Embedded}, []status.PublishedZone{{State: "in-step", Records: others}}},
	} {
		publishers := []status.PublisherStatus{{Publisher: "p", Type: "kubernetes-service", Zones: c.zones}}
		facts := DrainFacts{Publish: c.publish, Unwatched: "not watched", Publishers: publishers}
		if got := facts.Drained(e); got.Done {
			t.Errorf("%s: %+v", what, got)
		}
	}
}
