package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type rotaProvider struct{}

// settings is the provider block.
type settings struct {
	Address types.String `tfsdk:"address"`
	Token   types.String `tfsdk:"token"`
	CAFile  types.String `tfsdk:"ca_file"`
	CAPEM   types.String `tfsdk:"ca_pem"`
	Reason  types.String `tfsdk:"reason"`
	Timeout types.String `tfsdk:"timeout"`

	WaitTimeout types.String `tfsdk:"wait_timeout"`
}

func (rotaProvider) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName = "rota"
}

func (rotaProvider) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema.Attributes = map[string]schema.Attribute{
		"address": schema.StringAttribute{Optional: true, Description: "URL of a node, or of a proxy before all nodes. Default: $ROTA_ADDR."},
		"token":   schema.StringAttribute{Optional: true, Sensitive: true, Description: "A token with the role operator; viewer is enough for a plan. Default: $ROTA_TOKEN, or the content of $ROTA_TOKEN_FILE."},
		"ca_file": schema.StringAttribute{Optional: true, Description: "PEM file of the authorities to trust. Default: $ROTA_CA, or those of the machine."},
		"ca_pem":  schema.StringAttribute{Optional: true, Description: "The authorities to trust as PEM text, instead of ca_file."},
		"reason":  schema.StringAttribute{Optional: true, Description: "The reason of each change in rota's log. Default: terraform."},
		"timeout": schema.StringAttribute{Optional: true, Description: "How long a request is repeated while no node or no leader answers. Default: 2m."},

		"wait_timeout": schema.StringAttribute{Optional: true, Description: "How long a resource with wait may wait. Default: 10m."},
	}
}

func (rotaProvider) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	if !req.Config.Raw.IsFullyKnown() { // the same run creates rota's machine; the environment may name another rota
		return
	}
	var s settings
	if resp.Diagnostics.Append(req.Config.Get(ctx, &s)...); resp.Diagnostics.HasError() {
		return
	}
	c, err := s.client(os.Getenv)
	if err != nil {
		resp.Diagnostics.AddError("Wrong settings of the provider", err.Error())
		return
	}
	if exposesToken(c.base) { // no error, because released versions accept such an address
		resp.Diagnostics.AddWarning("The token is sent in plain text",
			"Anyone on the network path to "+c.base.Host+" can read the token. Set api.tls in rota's configuration, and use https:// in the address.")
	}
	resp.ResourceData = c
	resp.DataSourceData = c
}

func (rotaProvider) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{
		func() resource.Resource { return &definitionResource{kind: serviceKind} },
		func() resource.Resource { return &definitionResource{kind: endpointKind} },
	}
}

func (rotaProvider) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{func() datasource.DataSource { return new(serviceData) }}
}

// exposesToken reports whether requests to an address leave this machine without TLS.
func exposesToken(address *url.URL) bool {
	ip, _ := netip.ParseAddr(address.Hostname())
	isLocal := ip.IsLoopback() || strings.EqualFold(address.Hostname(), "localhost")
	return address.Scheme == "http" && !isLocal
}

func (s settings) client(getenv func(string) string) (*client, error) {
	base, err := url.Parse(cmp.Or(s.Address.ValueString(), getenv("ROTA_ADDR")))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("set address or ROTA_ADDR to a URL such as https://rota.example.org:8080")
	}
	token, err := s.token(getenv)
	if err != nil {
		return nil, err
	}
	timeout, err := duration("timeout", s.Timeout, "2m")
	if err != nil {
		return nil, err
	}
	waitTimeout, err := duration("wait_timeout", s.WaitTimeout, "10m")
	if err != nil {
		return nil, err
	}
	roots, err := s.authorities(getenv)
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	transport.DisableKeepAlives = true // so that the next try can reach another node
	return &client{
		base: base, token: token, reason: cmp.Or(s.Reason.ValueString(), "terraform"), timeout: timeout, waitTimeout: waitTimeout,
		http: &http.Client{
			Transport: transport, Timeout: tryTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // most redirects turn a PUT into a GET
		},
	}, nil
}

func duration(name string, value types.String, byDefault string) (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(value.ValueString(), byDefault))
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%s %s: want a duration such as %s", name, value, byDefault)
	}
	return d, nil
}

// trimmed removes what editors add to the content of a file: a byte order mark, and the end of the line.
func trimmed(text string) string { return strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")) }

func (s settings) token(getenv func(string) string) (string, error) {
	if token := trimmed(cmp.Or(s.Token.ValueString(), getenv("ROTA_TOKEN"))); token != "" {
		return token, nil
	}
	path := getenv("ROTA_TOKEN_FILE")
	if path == "" {
		return "", errors.New("set token, ROTA_TOKEN or ROTA_TOKEN_FILE to one of rota's api.tokens")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("ROTA_TOKEN_FILE: %w", err)
	}
	token := trimmed(string(text))
	if token == "" || strings.ContainsFunc(token, unicode.IsControl) {
		return "", fmt.Errorf("ROTA_TOKEN_FILE: %s must contain only the token, as one line in UTF-8", path)
	}
	return token, nil
}

// authorities returns nil if those of the machine are to be trusted.
func (s settings) authorities(getenv func(string) string) (*x509.CertPool, error) {
	text, path := s.CAPEM.ValueString(), s.CAFile.ValueString()
	if text != "" && path != "" {
		return nil, errors.New("set either ca_file or ca_pem, not both")
	}
	if text != "" {
		return parseAuthorities("ca_pem", text)
	}
	path = cmp.Or(path, getenv("ROTA_CA"))
	if path == "" {
		return nil, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("ca_file or ROTA_CA: %w", err)
	}
	return parseAuthorities("ca_file or ROTA_CA: "+path, string(content))
}

func parseAuthorities(source, text string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(trimmed(text))) {
		return nil, fmt.Errorf("%s has no certificate in PEM", source)
	}
	return roots, nil
}
