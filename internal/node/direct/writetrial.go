package direct

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/writetrial"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// ZonesToTry returns the zones in which a write is tried. Other zones of the account are never written.
func (p *Provider) ZonesToTry(zones []*ProviderZone) ([]*ProviderZone, error) {
	used := slices.DeleteFunc(slices.Clone(zones), func(z *ProviderZone) bool {
		return len(z.Names) == 0 && !slices.Contains(p.Publisher.Zones, z.Zone)
	})
	if len(used) == 0 {
		return nil, fmt.Errorf("publisher %s has no services, so rota does not know in which zone it may write: add a service, or `zones: [NAME]`", p.Name)
	}
	return used, nil
}

const checkLabel = "rota-check"

// TryWrites sets z.Trial. Its name is always the same, so that a key can be given the right to it, and the next trial removes what a killed one has left.
func (p *Provider) TryWrites(ctx context.Context, z *ProviderZone) {
	t := p.trial(z, checkLabel)
	if !p.Proof.Off {
		t.Await = func(ctx context.Context, s rota.RRset) (string, error) {
			subject := evidence.Subject(&p.Publisher, z.Zone)
			seen, err := witness.New(witness.Options{}).Await(ctx, subject, witness.Expect{Key: s.Key(), TTL: s.TTL, Data: s.Data})
			if _, isHidden := errors.AsType[*witness.HiddenError](err); isHidden {
				return "only read back, because " + err.Error(), writetrial.ErrNotTried
			}
			if err != nil {
				err = fmt.Errorf("%w; check that the zone is delegated to this DNS, or name its servers in proof.servers", err)
			}
			return seen, err
		}
	}
	z.Trial = p.runTrial(ctx, t, z)
}

// doctorTrial returns a trial for Doctor. Its name is random, because all nodes of a cluster may be checked at the same time.
func (p *Provider) doctorTrial(z *ProviderZone) writetrial.Trial {
	t := p.trial(z, "doctor-"+strings.ToLower(rand.Text()[:8]))
	_, tellsRights := p.updater()
	isIPv6 := func(k rota.Key) bool { return k.Type == rota.TypeAAAA }
	t.IPv6 = !tellsRights && slices.ContainsFunc(keysOf(p.updates(z)), isIPv6)
	return t
}

// trialFindings makes a real change. If a key for dynamic updates may not write the trial's own name, the change is made
// at a name that rota needs anyway.
func (p *Provider) trialFindings(ctx context.Context, z *ProviderZone) []firststeps.Finding {
	steps := p.runTrial(ctx, p.doctorTrial(z), z)
	// Knot's refusal is unsigned, so the trial has also removed what it might have written.
	isDisallowed := steps[0].Err != nil && provider.ReasonOf(steps[0].Err).Disallowed()
	isNarrowKey := isDisallowed && !writetrial.Failed.In(steps[1:])
	if !isNarrowKey || len(p.Primaries()) == 0 {
		return stepFindings(z, steps)
	}
	step := writetrial.Touch(ctx, p.Backend, z.Zone, z.Names)
	if _, tellsRights := p.updater(); !tellsRights && step.Result == writetrial.Passed {
		keys := keysOf(p.updates(z))
		step = writetrial.TouchEach(ctx, p.Backend, z.Zone, keys[:min(len(keys), maxTouched)])
	}
	// With the owner left out, a refusal counts as a fault: here the key was refused a record that rota needs.
	return stepFindings(&ProviderZone{Zone: z.Zone}, []writetrial.Step{step})
}

// maxTouched limits the RRsets of services that a trial rewrites. Each takes two runs of nsupdate.
const maxTouched = 20

// stepFindings describes the steps that have not passed.
func stepFindings(z *ProviderZone, steps []writetrial.Step) (out []firststeps.Finding) {
	for i, s := range steps {
		f := firststeps.Finding{
			NotTried: true, Condition: rota.ConditionWrite, About: "zone " + z.Zone.Short(), Text: "a real change was not possible: " + s.Text,
		}
		switch {
		case s.Result == writetrial.Passed:
			continue
		case s.Result == writetrial.Skipped:
		case i == 0 && z.Owner != "" && provider.ReasonOf(s.Err).IsRefusal():
			f.Cure = "rota has written this zone before, so that is fine if the credentials are limited to its names"
		default:
			f = firststeps.CannotWrite(f.About, fmt.Sprintf("a real change failed at the step %q: %s", s.Name, s.Text), "")
		}
		out = append(out, f)
	}
	return out
}

func (p *Provider) trial(z *ProviderZone, label string) writetrial.Trial {
	return writetrial.Trial{Backend: p.Backend, Zone: z.Zone, Name: rota.Name(label + "." + strings.TrimPrefix(z.Zone.String(), "."))}
}

// runTrial runs a trial. A key for dynamic updates may be limited to names, so there the server is also asked about those that rota needs.
func (p *Provider) runTrial(ctx context.Context, t writetrial.Trial, z *ProviderZone) []writetrial.Step {
	steps := t.Run(ctx)
	u, ok := p.updater()
	if !ok || ctx.Err() != nil {
		return steps
	}
	refusals, _, err := publish.CheckUpdates(ctx, u, z.Zone, p.updates(z))
	if len(refusals) > 0 {
		err = refusals[0].Reason
	}
	if err != nil {
		return append(steps, writetrial.Step{Name: "rights", Result: writetrial.Failed, Text: text.Clean(err.Error())})
	}
	if first := &steps[0]; first.Err != nil && provider.ReasonOf(first.Err).Disallowed() {
		first.Result, first.Text = writetrial.Skipped, "the key may change what rota needs, but not "+t.Name.Short()+
			"; for `rota provider check --write`, allow A and TXT at "+p.trial(z, checkLabel).Name.Short()
	}
	return steps
}

// updater returns the backend if it writes by dynamic updates. That of a simple script has the same methods, but only reads by DNS.
func (p *Provider) updater() (updater, bool) {
	u, ok := p.Backend.(updater)
	return u, ok && p.Backend.Capabilities().Fence == provider.FenceServer
}

// updates returns what rota may have to change for each service of a zone.
func (p *Provider) updates(z *ProviderZone) (out []publish.Update) {
	for _, name := range z.Names {
		out = append(out, p.updateOf(name, z.Zone))
	}
	return out
}

// updateOf assumes IPv4 for a service whose addresses are not known yet.
func (p *Provider) updateOf(name, zone rota.Name) publish.Update {
	v := *p.service(name)
	if len(v.Endpoints) == 0 && !slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return e.Alias }) {
		v.Endpoints = []rota.Endpoint{{Address: netip.IPv4Unspecified()}}
	}
	return publish.UpdateOf(&v, zone, p.registry)
}

func keysOf(updates []publish.Update) (keys []rota.Key) {
	for _, u := range updates {
		keys = append(keys, u.Keys...)
	}
	return keys
}

// refusalFindings asks the server about the update of each service in a zone, and returns a fault for each refusal.
func (p *Provider) refusalFindings(ctx context.Context, u updater, z *ProviderZone) (out []firststeps.Finding) {
	about := "zone " + z.Zone.Short()
	refusals, tried, err := publish.CheckUpdates(ctx, u, z.Zone, p.updates(z))
	if err != nil {
		return []firststeps.Finding{firststeps.CannotWrite(about, text.Clean(err.Error()), "")}
	}
	for _, r := range refusals {
		out = append(out, firststeps.CannotWrite(about, text.Clean(r.Reason.Error()), firststeps.GrantAdvice(r.Service, r.Keys)))
	}
	if left := len(z.Names) - tried; left > 0 {
		out = append(out, firststeps.Finding{
			NotTried: true, About: about, Text: "the right to write " + humanize.Count(left, "further name"),
			Cure: "add the missing grants, and run the command again",
		})
	}
	return out
}
