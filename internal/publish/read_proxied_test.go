package publish

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// proxying is a DNS that proxies each name that has one address.
type proxying struct {
	*fake
	address string
}

func (p proxying) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	have, err := p.fake.Read(ctx, zone, keys)
	have.Proxied = map[rota.Name]bool{}
	for _, set := range have.Sets {
		if slices.Contains(set.Data, p.address) {
			have.Proxied[set.Name] = true
		}
	}
	return have, err
}

// A write can put a name behind the proxy, and the witness asks the name servers long before the next round.
func TestStatusShowsTheProxyAfterAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, direct, proxied = "www.example.test", "192.0.2.1", "192.0.2.2"
		source := publishtest.NewSource(t, publishtest.Service(name, direct, proxied)).Up(direct, proxied)
		p := run(t, defaultOptions(source, proxying{newFake(t), proxied}), 1)
		time.Sleep(time.Second)
		if !p.Status().Zones[0].Proxied[name+"."] {
			t.Error("the name is not shown as proxied")
		}
		source.Down(proxied)
		time.Sleep(5 * time.Second)
		if p.Status().Zones[0].Proxied[name+"."] {
			t.Error("the name is still shown as proxied")
		}
	})
}
