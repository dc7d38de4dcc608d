package kube

import (
	"context"
	"regexp"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// IPMode returns the ipMode for addresses in the status of Services: VIP or Proxy.
func (s *Source) IPMode() rota.IPMode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return ipMode(&s.options.Source, s.ipvs)
}

func ipMode(s *rota.KubernetesSource, ipvs bool) rota.IPMode {
	switch {
	case s.IPMode != rota.IPModeAuto:
		return s.IPMode
	case ipvs:
		return rota.IPModeProxy
	}
	return rota.IPModeVIP
}

func (s *Source) setIPVS(ipvs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ipvs = ipvs
}

var ipvsMode = regexp.MustCompile(`(?m)^mode:\s*["']?ipvs\b`)

// readProxyMode finds out whether kube-proxy runs in IPVS mode, where nodes would take published addresses of others for their own. Where its
// ConfigMap does not exist or may not be read, it does not. It returns false if ctx ended.
func (s *Source) readProxyMode(ctx context.Context, r *run) bool {
	if s.options.Source.IPMode != rota.IPModeAuto {
		return true
	}
	for wait := firstRetry; ; wait = min(2*wait, lastRetry) {
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		m, err := s.client.ConfigMaps(metav1.NamespaceSystem).Get(limited, "kube-proxy", metav1.GetOptions{})
		cancel()
		switch {
		case err == nil:
			r.ipvs = ipvsMode.MatchString(m.Data["config.conf"])
			s.setIPVS(r.ipvs)
			s.report(proxyKind, nil)
			return true
		case apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err):
			s.report(proxyKind, nil)
			return true
		}
		s.report(proxyKind, err)
		if clock.Pause(ctx, wait, nil) != nil {
			return false
		}
	}
}
