package build

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/libdns/libdns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota"
)

// leakyProvider is a libdns provider whose errors contain its token.
type leakyProvider struct {
	Token string `json:"token"`
}

func (a *leakyProvider) GetRecords(context.Context, string) ([]libdns.Record, error) {
	return nil, errors.New("who gave me " + a.Token + "?")
}

func (a *leakyProvider) AppendRecords(context.Context, string, []libdns.Record) ([]libdns.Record, error) {
	return nil, nil
}

func (a *leakyProvider) SetRecords(context.Context, string, []libdns.Record) ([]libdns.Record, error) {
	return nil, nil
}

func (a *leakyProvider) DeleteRecords(context.Context, string, []libdns.Record) ([]libdns.Record, error) {
	return nil, nil
}

func TestLibDNS(t *testing.T) {
	open := func(p config.Publisher, makers map[string]provider.LibDNSMaker) (provider.Backend, error) {
		c := commonOf(p, nil)
		c.LibDNS = makers
		return all.Open(p.Settings, c)
	}
	makers := map[string]provider.LibDNSMaker{"angry": func(settings []byte) (any, error) {
		a := &leakyProvider{}
		return a, json.Unmarshal(settings, a)
	}}
	using := func(provider, settings string, zones ...rota.Name) config.Publisher {
		file := filepath.Join(t.TempDir(), "settings.json")
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := config.Parse("rota.yaml", []byte(`publish: {p: {type: libdns, provider: `+provider+`, settings: {file: `+file+`}}}
services: {www.example.org: {endpoints: [192.0.2.1], check: "tcp://{}:80", publish: p}}`), WithKinds(config.Options{}))
		if err != nil {
			t.Fatal(err)
		}
		p := c.Publishers[0]
		p.Zones = zones
		return p
	}
	b, err := open(using("angry", `{"token": "opensesame"}`, "example.org."), makers)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../docs/reference/providers.md")
	if row := "| `libdns` | " + guarantees(b.Capabilities()) + " |"; err != nil || !strings.Contains(string(page), row) {
		t.Errorf("the page of backends lacks %s: %v", row, err)
	}
	_, err = b.Read(t.Context(), "example.org.", []rota.Key{{Name: "www.example.org.", Type: rota.TypeA}})
	if err == nil || !strings.Contains(err.Error(), "who gave me ***?") {
		t.Errorf("a provider that fails: %v", err)
	}
	for _, c := range []struct {
		p    config.Publisher
		want string
	}{
		{using("other", `{}`), "compiled in: angry"},
		{using("angry", `{"token": 7}`), "does not accept its settings"},
		{using("angry", `{}`), "name them"},
	} {
		if _, err := open(c.p, makers); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q in it", err, c.want)
		}
	}
	if _, err := open(using("angry", `{}`), LibDNSProviders); err == nil || !strings.Contains(err.Error(), "compiled in: none") {
		t.Error(err)
	}
}
