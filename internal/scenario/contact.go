package scenario

import "github.com/rota-dns/rota/internal/rota"

// regainContact withholds the votes that a vantage has from the time when it was cut off, and probes those targets. The model knows which of them still
// fail, and does not wait for their probes.
func (v *vantage) regainContact() {
	v.contactLost = false
	for _, o := range v.opinions {
		if p := v.probing[o.Target]; p != nil && (o.Status == rota.Down || p.streak.Failures > 0) && v.run.o.Probe(v.Name, p.Target).Status == rota.Up {
			p.withheld, v.withholds = true, true
			v.planProbe(p, 0)
		}
	}
}

func (v *vantage) withhold(r *rota.Report) *rota.Report {
	if !v.withholds {
		return r
	}
	return r.Replace(func(o *rota.Opinion) *rota.Opinion {
		if p := v.probing[o.Target]; p != nil && p.withheld && o.Status == rota.Down {
			return o.Withheld()
		}
		return o
	})
}
