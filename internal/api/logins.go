package api

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
)

// LoginRequest asks for an address that signs a browser in.
type LoginRequest struct {
	Author string `json:"author,omitempty" maxLength:"64" doc:"Name of the person; believed on the unix socket only."`
}

// LoginReply has an address that signs a browser in.
type LoginReply struct {
	URL     LoginURL  `json:"url" doc:"The address. It has a secret code, and works once."`
	Expires time.Time `json:"expires"`
}

// LoginURL is a URL with a code that is not hidden in JSON, as those of other URLs are: it writes itself (see ForOutput).
type LoginURL string

// MarshalText implements encoding.TextMarshaler.
func (u LoginURL) MarshalText() ([]byte, error) { return []byte(u), nil }

// WhoAmI is the caller and this node.
type WhoAmI struct {
	Name       string   `json:"name" doc:"Name of the token, of the person, or anonymous; empty: the token is not known here."`
	Role       string   `json:"role" enum:"none,agent,anonymous,viewer,operator,admin"`
	Read       bool     `json:"read" doc:"May read the state."`
	Operate    bool     `json:"operate" doc:"May change overrides, publish held changes and freeze."`
	Administer bool     `json:"administer" doc:"May reload the configuration and change the cluster."`
	Names      []string `json:"names,omitempty" doc:"The token is limited to these services."`
	Version    string   `json:"version"`
	Node       string   `json:"node,omitempty" doc:"Name of this node; only for callers who may read."`
	Cluster    string   `json:"cluster,omitempty" doc:"Id of the cluster; only for callers who may read."`
}

func (s *Reader) whoAmI(ctx context.Context, _ *noInput) (*WhoAmI, error) {
	c := auth.CallerOf(ctx)
	role := max(c.Role, c.SessionRole)
	out := &WhoAmI{
		Name: c.Author(""), Role: role.String(), Names: rota.ShortNames(c.Names), Version: s.o.Version,
		Read: auth.AccessRead.Allows(role), Operate: auth.AccessOperator.Allows(role), Administer: auth.AccessAdmin.Allows(role),
	}
	if out.Read {
		out.Node = s.o.Node
		if s.o.Cluster != nil {
			out.Cluster = s.o.Cluster().Cluster
		}
	}
	return out, nil
}

func (s *Server) login(ctx context.Context, in *struct{ Body LoginRequest }) (*LoginReply, error) {
	address, err := s.pageAddress()
	if err != nil {
		return nil, err
	}
	code, expires, err := s.Auth.NewLoginCode(auth.CallerOf(ctx), in.Body.Author)
	if err != nil {
		return nil, err
	}
	address.Path, address.RawQuery = "/login", url.Values{"code": {code}}.Encode()
	return &LoginReply{LoginURL(address.String()), expires.UTC().Round(0)}, nil
}

// pageAddress returns the address at which a browser reaches this server.
func (s *Server) pageAddress() (*url.URL, error) {
	if s.o.Listen == "" {
		return nil, statusError(http.StatusNotFound, `a browser cannot reach this node, because api.listen is empty: set it in the configuration, such as api: {listen: "127.0.0.1:8080"}, and restart rota`)
	}
	at, ok := s.Addr().(*net.TCPAddr)
	if !ok {
		return nil, statusError(http.StatusServiceUnavailable, "a browser cannot reach this node now: %v", s.Missing())
	}
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return nil, err
	}
	if at.IP.IsUnspecified() {
		host = "localhost"
		if name, err := os.Hostname(); err == nil {
			host = name
		}
	}
	out := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, port)}
	if c, err := s.Auth.Certificate(); c != nil || err != nil {
		out.Scheme = "https"
	}
	return out, nil
}
