package firststeps

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestChecksBesideAWildcard(t *testing.T) {
	const wildcard, api = "*.app.a.test.", "api.a.test."
	const forTenant = "{type: https, host: shop.app.a.test}"
	for _, c := range []struct {
		name              rota.Name
		given, want, note string // given is empty: the check is chosen
	}{
		{wildcard, "", "{type: https, host: rota-check.app.a.test}", "cannot ask for a wildcard"},
		{wildcard, "https://{}/up", `{type: https, host: rota-check.app.a.test, path: "/up"}`, "cannot ask for a wildcard"},
		{wildcard, forTenant, forTenant, ""},
		{wildcard, "tcp://{}:25", "tcp://{}:25", ""},
		{api, "", "https://{}/", ""},
		{api, "https://{}/up", "https://{}/up", ""},
		{api, forTenant, "{type: https, host: api.a.test}", "Only the wildcard is checked as shop.app.a.test"},
		{api, `{"type":"tls","server_name":"shop.app.a.test"}`, `{"type":"tls","server_name":"api.a.test"}`, "Only the wildcard"},
		{api, "{type: https, host: status.a.test}", "{type: https, host: status.a.test}", ""},
		{api, "{type: https, host: app.a.test}", "{type: https, host: app.a.test}", ""},
	} {
		site := Site{Name: c.name, Host: c.name, Wildcards: []rota.Name{wildcard}, Try: func(check string) (Trial, error) {
			return Trial{Check: check, Answers: []Answer{{Up: true}}}, nil
		}}
		got, err := ChooseCheck(site)
		if c.given != "" {
			got, err = GivenCheck(site, c.given)
		}
		notes := strings.Join(got.Notes, " ")
		if err != nil || got.Check != c.want || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}

func TestWildcardThatRefusesTheExampleHost(t *testing.T) {
	_, err := ChooseCheck(Site{Name: "*.a.test.", Host: "*.a.test.", Try: func(check string) (Trial, error) {
		return Trial{Check: check, Answers: []Answer{{Class: rota.ClassStatus, HTTPStatus: statusNotFound}}}, nil
	}})
	if err == nil || !strings.Contains(err.Error(), "--check '{type: https, host: NAME.a.test}'") {
		t.Errorf("got %v, want advice to name a host", err)
	}
}
