package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// needsFormat9 reports whether nodes before format 9 would ignore a part of the event.
func (e *Event) needsFormat9() bool {
	return e.Kind == EventHold || !e.Given.IsZero() || len(e.Failovers)+len(e.Following) > 0 || e.Backup != nil && len(e.Backup.LastOrders) > 0 ||
		e.Kind == EventSerial || e.Serial != nil ||
		e.Instruction != nil && e.Instruction.needsFormat9() || slices.ContainsFunc(e.Instructed, Instructed.needsFormat9) ||
		e.Spec != nil && specNeedsFormat9(e.Spec) || e.Backup != nil && e.Backup.needsFormat9() ||
		e.Edit != nil && (slices.ContainsFunc(e.Edit.Services, needsFormat9) || e.Edit.Rest != nil && specNeedsFormat9(e.Edit.Rest)) ||
		slices.ContainsFunc(e.Added, func(x AddedChange) bool { return needsFormat9(x.Service) }) ||
		e.Discovered != nil && slices.ContainsFunc(e.Discovered.Services, needsFormat9)
}

func (x Instruction) needsFormat9() bool { return len(x.Replace) > 0 }

func (s *Snapshot) needsFormat9() bool {
	return slices.ContainsFunc(s.Instructed, Instructed.needsFormat9) ||
		specNeedsFormat9(&s.Spec) || slices.ContainsFunc(s.Discovered, func(x DiscoveredService) bool { return needsFormat9(x.Service) })
}

func specNeedsFormat9(s *rota.Spec) bool {
	return slices.ContainsFunc(s.Services, needsFormat9) ||
		slices.ContainsFunc(s.Registers, func(r rota.RegisterTemplate) bool { return needsFormat9(r.Service) || endpointNeedsFormat9(r.Endpoint) })
}

// needsFormat9 reports whether a service has settings that nodes before format 9 do not know.
func needsFormat9(v rota.Service) bool {
	return slices.ContainsFunc(v.Endpoints, endpointNeedsFormat9) || slices.ContainsFunc(v.ByName, endpointNeedsFormat9) ||
		v.Records != nil && slices.ContainsFunc(v.Records.SRV, srvNeedsFormat9)
}

func endpointNeedsFormat9(e rota.Endpoint) bool {
	return e.Flattened || e.MonitorName != "" || e.OnlyMonitored() || slices.ContainsFunc(e.Checks, rota.Use.HasMonitor)
}

func srvNeedsFormat9(r rota.SRVRecord) bool { return r.Domain != "" || r.ToHosts }

// forgetFormat9 removes from the state what older nodes do not know. It decides only the services again that lose a setting.
func (t *transaction) forgetFormat9() error {
	t.state.publishing.forgetReplace()
	t.state.lastOrders = immutable.Map[Subject, time.Time]{}
	s, err := t.state.Catalog().withoutFormat9()
	if err != nil {
		return err
	}
	changed := map[rota.Name]bool{}
	eachChange(t.state.Catalog().configured, s.configured, func(was, _ *packedService) { changed[was.name] = true })
	discovered := slices.Clone(t.state.Catalog().foundWithAdded())
	for i := range discovered {
		if v := &discovered[i].Service; needsFormat9(*v) {
			changed[v.Name] = true
			forgetFormat9OfService(v)
		}
	}
	discovered, s.added = splitAdded(discovered)
	return t.useServices(s, discovered, changed)
}

// withoutFormat9 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat9() (configuration, error) {
	return c.edit(func(v *rota.Service) bool { return needsFormat9(*v) }, forgetFormat9OfService)
}

// forgetFormat9OfService makes host names of flattened aliases. Checks with a monitor go: at the endpoint they would fail, or send it the monitor's secrets.
func forgetFormat9OfService(v *rota.Service) {
	v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.OnlyMonitored() })
	v.ByName = slices.Clone(v.ByName)
	for _, list := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range list {
			e := &list[i]
			if e.OnlyMonitored() {
				e.Monitor, e.Checks = netip.Addr{}, nil
			}
			e.Flattened, e.MonitorName, e.Checks = false, "", immutable.WithoutFunc(e.Checks, rota.Use.HasMonitor)
		}
	}
	if v.Records != nil {
		v.Records = &rota.DerivedRecords{HTTPS: v.Records.HTTPS, SRV: immutable.WithoutFunc(v.Records.SRV, srvNeedsFormat9)}
	}
}
