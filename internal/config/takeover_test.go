package config

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func (r *requester) takeOver(label rota.Name, body string) error {
	a, _, err := r.c.Change(r.st.Catalog(), state.ServiceRequest{Service: label + ".example.org.", Body: []byte(body), TakeOver: true})
	if err != nil {
		return err
	}
	return r.apply(state.Event{Kind: state.EventService, Added: []state.AddedChange{r.st.Revision().ChangeTo(a)}})
}

func TestTakeOverCountsWhenTheFileDropsTheName(t *testing.T) {
	r := newRequester(t)
	r.check(r.takeOver("www", "endpoints: [192.0.2.7]"))
	r.check(r.takeOver("www", "endpoints: [192.0.2.8]"))
	r.has("www", "192.0.2.1")
	r.load("  www.example.org:", "  #")
	r.has("www", "192.0.2.8")
}

func TestMoveKeepsTheAddressesOfHostNames(t *testing.T) {
	r := newRequester(t, withNetworks, "")
	r.check(r.takeOver("mixed", "endpoints: [192.0.2.1, host.example.org]"))
	r.check(r.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{{Name: "host.example.org.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}}))
	r.load(withNetworks, "", "  mixed.example.org:", "  #")
	r.has("mixed", "192.0.2.1 192.0.2.9")
	r.load(withNetworks, "")
	r.has("mixed", "192.0.2.1 192.0.2.9")
}

func TestRefusedTakeOvers(t *testing.T) {
	r := newRequester(t)
	if err := r.takeOver("admin", "{endpoints: [192.0.2.1], check: admin}"); !errors.Is(err, state.ErrNotOffered) {
		t.Error("with a check that is not offered: ", err)
	}
	r.do("www/192.0.2.2")
	if err := r.takeOver("www", "endpoints: [192.0.2.1]"); !errors.Is(err, state.ErrNameTaken) {
		t.Error("with added endpoints: ", err)
	}
	r.check(r.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 2, Format: 8}}))
	if err := r.takeOver("admin", "endpoints: [192.0.2.1]"); !errors.Is(err, state.ErrNameTaken) {
		t.Error("with older nodes: ", err)
	}
}

func TestNullIsNotSet(t *testing.T) {
	r := newRequester(t)
	r.do(`new {"ttl": null, "endpoints": [{"address": "192.0.2.2", "alias": null}], "check": {"type": "http", "use": null, "json": {"/error": null}}}`)
	if got, want := string(DefinitionOf(r.added("new"), "")), `{"check":{"json":{"/error":null},"type":"http"},"endpoints":["192.0.2.2"]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := r.try("new check:\nttl: 5"); err == nil || !strings.Contains(err.Error(), "has no value") {
		t.Error("an empty key in YAML: ", err)
	}
}

func TestTakeOverBringsNoNewHostName(t *testing.T) {
	r := newRequester(t, withNetworks, "")
	if err := r.takeOver("www", "endpoints: [other.example.net]"); !errors.Is(err, state.ErrBadService) {
		t.Errorf("the name would have no address after the reload: %v", err)
	}
	r.check(r.takeOver("new", "endpoints: [other.example.net]"))
}
