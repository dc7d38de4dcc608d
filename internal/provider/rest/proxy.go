package rest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// UseProxy sets the proxy of a transport for an API. https requests use the
// given proxy, or else the one in HTTPS_PROXY, except for hosts in NO_PROXY. http requests never use a proxy, because
// they are for this machine and its network.
func UseProxy(t *http.Transport, proxy text.Secret) error {
	choose := httpproxy.FromEnvironment().ProxyFunc()
	switch proxy.Reveal() {
	case "":
	case settings.NoProxy:
		choose = func(*url.URL) (*url.URL, error) { return nil, nil }
	default:
		u, err := url.Parse(proxy.Reveal())
		if err != nil || u.Host == "" {
			return errors.New("the proxy is not a URL such as http://proxy.example.org:3128") // it may contain a password
		}
		choose = func(*url.URL) (*url.URL, error) { return u, nil }
	}
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme != "https" {
			return nil, nil
		}
		return choose(r.URL)
	}
	t.OnProxyConnectResponse = func(_ context.Context, by *url.URL, _ *http.Request, answer *http.Response) error {
		if answer.StatusCode == http.StatusOK {
			return nil
		}
		return &proxyRefusal{by.Host, answer.Status}
	}
	return nil
}

// proxyRefusal is the error of a proxy that refuses to connect to an API.
type proxyRefusal struct{ host, status string }

func (e *proxyRefusal) Error() string {
	return fmt.Sprintf("the proxy %s refuses: HTTP %s", e.host, e.status)
}

// ProxyAdvice is the advice for a request that failed at the proxy.
const ProxyAdvice = "check the proxy in the publisher's configuration (proxy) or in the environment (HTTPS_PROXY); proxy: off uses none"

// ProxyFault returns the fault of the proxy, or an empty text if the proxy is not the cause.
func ProxyFault(err error) string {
	if e, ok := errors.AsType[*proxyRefusal](err); ok {
		return e.Error()
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "proxyconnect" { // as net/http marks it
		return fmt.Sprintf("the proxy cannot be reached: %v", e.Err)
	}
	return ""
}
