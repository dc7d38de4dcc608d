package direct

import (
	"context"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// TryCheck probes all addresses of a service once with a check. Files that the check names are looked for in dir.
func TryCheck(ctx context.Context, s firststeps.Service, check, dir string, once Once) (firststeps.Trial, error) {
	s.Check = check
	cfg, err := probedConfig([]firststeps.Service{s}, dir)
	if err != nil {
		return firststeps.Trial{}, exitcode.Usagef("--check %s: %w", check, err)
	}
	out := firststeps.Trial{Check: check, Standbys: s.Standbys, OnlyConnects: true}
	var targets []rota.Target
	for _, e := range cfg.Services.Services()[0].Endpoints {
		for _, u := range e.Checks {
			targets = append(targets, e.Target(u))
			if !u.Observe && !firststeps.OnlyConnects(u.Check) {
				out.OnlyConnects, out.Host = false, u.Check.Host
			}
		}
	}
	var answers sync.Map // of firststeps.Answer, by rota.TargetID
	probeAll(ctx, cfg, targets, func(ctx context.Context, cfg *config.Config, t rota.Target) status.Probe {
		p := once(ctx, cfg, t)
		answers.Store(t.ID, answerOf(t, p))
		return p
	})
	for _, t := range targets {
		a, _ := answers.LoadOrStore(t.ID, firststeps.Answer{Address: t.Address, Reason: "it was not probed"})
		out.Answers = append(out.Answers, a.(firststeps.Answer))
	}
	return out, ctx.Err()
}

// probedConfig returns a configuration with only the addresses and checks of new services.
func probedConfig(services []firststeps.Service, dir string) (*config.Config, error) {
	bare := make([]firststeps.Service, len(services))
	for i, s := range services {
		bare[i] = firststeps.Service{
			Name: s.Name, Addresses: s.Addresses, Standbys: s.Standbys, Choice: firststeps.Choice{Check: s.Check},
			Zone: s.Name.Parent(), Server: "ns.invalid",
		}
	}
	text := firststeps.Configuration(bare)
	return config.Parse(filepath.Join(dir, "--check"), []byte(text), build.WithKinds(config.Options{NoSecrets: true}))
}

func answerOf(t rota.Target, p status.Probe) firststeps.Answer {
	a := firststeps.Answer{
		Address: t.Address, Up: p.Status == rota.Up, Class: p.Class, Reason: p.Reason, Redirect: redirectIn(p.Received), Took: p.Took,
		HTTPStatus: p.Evidence.HTTPStatus, SawHTTPS: p.Evidence.SawHTTPS && p.Evidence.Redirect == "",
	}
	if request := strings.Fields(p.Sent); t.Check.Follow && len(request) > 1 { // the trace has the last request
		a.FollowedTo = request[1]
	}
	if p.Class == rota.ClassCertificate {
		a.Certificate = p.Evidence.Certificate.Fault
		a.OriginCA = hasOriginCertificate(p)
	}
	certificate := p.Evidence.Certificate // which is zero if the check does not verify it
	a.Trusted = !certificate.NotAfter.IsZero() && certificate.Fault == readiness.CertificateAccepted
	return a
}

// hasOriginCertificate reports whether a probe has refused a certificate only because it is from Cloudflare's Origin CA.
func hasOriginCertificate(p status.Probe) bool {
	hasUnknownIssuer := p.Evidence.Certificate.Fault == readiness.CertificateUnknownIssuer
	return hasUnknownIssuer && p.TLS != nil && firststeps.IsOfOriginCA(p.TLS.Chain)
}
