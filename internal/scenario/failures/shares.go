package failures

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// overloadFactor is how many times its usual clients are too many for a site.
const overloadFactor = 3

// source is a name in one DNS.
type source struct {
	name      rota.Name
	publisher string
	secondary bool
}

// siteFamily stands for the endpoints of a site, or without one, that have one type of record.
type siteFamily struct {
	site   string
	family rota.Type
}

// overload finds a site whose endpoints get too many of the clients. A standby has no usual clients: it is taken to be made for as many as its weight says.
func (t *trial) overload(from source) *Finding {
	v := t.services[from.name]
	clients := slices.DeleteFunc(t.whole.Clients(v.Name), func(c scenario.Client) bool { return c.Publisher != from.publisher || c.Secondary != from.secondary })
	before, after := make([]scenario.Answer, len(clients)), make([]scenario.Answer, len(clients))
	for i, c := range clients {
		before[i], after[i] = t.whole.Answer(v.Name, c), t.after.Answer(v.Name, c)
	}
	weights := weightsOf(v)
	sizes := clientSizes(weights, before)
	usual := recordLoads(before, sizes)
	loads, capacities, active := map[siteFamily]float64{}, map[siteFamily]float64{}, map[siteFamily]bool{}
	for r, load := range recordLoads(after, sizes) {
		k := siteFamily{r.Site, r.Type}
		loads[k], capacities[k], active[k] = loads[k]+load, capacities[k]+cmp.Or(usual[r], weights[r.Data]), active[k] || usual[r] > 0
	}
	var worst siteFamily
	var factor float64
	for _, k := range slices.SortedFunc(maps.Keys(loads), func(a, b siteFamily) int { return cmp.Or(cmp.Compare(a.site, b.site), cmp.Compare(a.family, b.family)) }) {
		judged := capacities[k] > 0 && (k.site != "" || !active[k]) // without sites, unequal weights often only divide the clients, as between two CDNs
		if x := math.Round(10*loads[k]/capacities[k]) / 10; judged && x > factor {
			worst, factor = k, x
		}
	}
	if factor < overloadFactor {
		return nil
	}
	f := &Finding{
		Kind: Overload, Name: v.Name, Position: t.positions.OfService(v.Name, "endpoints"), cures: []*cure{moreEndpoints},
		shown: circumstances{family: worst.family, sites: []string{worst.site}},
	}
	if active[worst] {
		f.Text, f.cures = fmt.Sprintf("%s sends %g times the usual clients to site %s", v.Name.Short(), factor, worst.site), append(f.cures, higherWeight)
	} else {
		f.Text = fmt.Sprintf("%s moves to a standby that is %g times smaller, by the weights of its endpoints", v.Name.Short(), factor)
	}
	return f
}

// weightsOf returns the weights of the endpoints by the data of their records.
func weightsOf(v *rota.Service) map[string]float64 {
	weights := map[string]float64{}
	for _, e := range v.Endpoints {
		data := e.Address.String()
		if e.Alias {
			data = string(e.Name)
		}
		weights[data] = float64(max(e.Weight, 1))
	}
	return weights
}

// clientSizes guesses how many clients get each of the usual answers: the weight of an endpoint is divided among the answers that have it.
func clientSizes(weights map[string]float64, usual []scenario.Answer) []float64 {
	answers := map[string]float64{}
	for _, a := range usual {
		for _, r := range a.Records {
			answers[r.Data]++
		}
	}
	sizes := make([]float64, len(usual))
	for i, a := range usual {
		for _, r := range a.Records {
			if r.Type == a.Records[0].Type { // a host with two addresses counts once
				sizes[i] += weights[r.Data] / answers[r.Data]
			}
		}
	}
	return sizes
}

// recordLoads returns the clients of each record. The keys have no shares.
func recordLoads(answers []scenario.Answer, sizes []float64) map[scenario.Record]float64 {
	loads := map[scenario.Record]float64{}
	for i, a := range answers {
		for _, r := range a.Records {
			if r.Share > 0 {
				loads[scenario.Record{Type: r.Type, Data: r.Data, Site: r.Site}] += sizes[i] * r.Share
			}
		}
	}
	return loads
}
