package link

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"
)

func TestUnknownIDIsNoHostName(t *testing.T) {
	d := must(NewDialer(DialerOptions{Credentials: new(Credentials)}))(t)
	d.hosts.Lookup = func(context.Context, string, string) ([]netip.Addr, error) {
		return nil, errors.New("it was looked up")
	}
	for host, want := range map[string]string{"id-gone": "neither a member", "fra.test:443": "it was looked up"} {
		_, err := d.Client().Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+host, nil))(t))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", host, err, want)
		}
	}
}
