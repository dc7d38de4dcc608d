package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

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
	Reason  types.String `tfsdk:"reason"`
	Timeout types.String `tfsdk:"timeout"`
}

func (rotaProvider) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName = "rota"
}

func (rotaProvider) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema.Attributes = map[string]schema.Attribute{
		"address": schema.StringAttribute{Optional: true, Description: "URL of a node, or of a proxy before all nodes. Default: $ROTA_ADDR."},
		"token":   schema.StringAttribute{Optional: true, Sensitive: true, Description: "A token with the role operator. Default: $ROTA_TOKEN."},
		"ca_file": schema.StringAttribute{Optional: true, Description: "PEM file of the authorities to trust. Default: $ROTA_CA, or those of the machine."},
		"reason":  schema.StringAttribute{Optional: true, Description: "The reason of each change in rota's log. Default: terraform."},
		"timeout": schema.StringAttribute{Optional: true, Description: "How long a request is repeated while no node or no leader answers. Default: 2m."},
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
	resp.ResourceData = c
}

func (rotaProvider) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{func() resource.Resource { return new(serviceResource) }}
}

func (rotaProvider) DataSources(context.Context) []func() datasource.DataSource { return nil }

func (s settings) client(getenv func(string) string) (*client, error) {
	base, err := url.Parse(cmp.Or(s.Address.ValueString(), getenv("ROTA_ADDR")))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("set address or ROTA_ADDR to a URL such as https://rota.example.org:8080")
	}
	token := strings.TrimSpace(cmp.Or(s.Token.ValueString(), getenv("ROTA_TOKEN"))) // file() keeps the end of the line
	if token == "" {
		return nil, errors.New("set token or ROTA_TOKEN to one of rota's api.tokens with the role operator")
	}
	timeout, err := time.ParseDuration(cmp.Or(s.Timeout.ValueString(), "2m"))
	if err != nil || timeout <= 0 {
		return nil, fmt.Errorf("timeout %s: want a duration such as 2m", s.Timeout)
	}
	roots, err := readAuthorities(cmp.Or(s.CAFile.ValueString(), getenv("ROTA_CA")))
	if err != nil {
		return nil, fmt.Errorf("ca_file or ROTA_CA: %w", err)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	transport.DisableKeepAlives = true // so that the next try can reach another node
	return &client{
		base: base, token: token, reason: cmp.Or(s.Reason.ValueString(), "terraform"), timeout: timeout,
		http: &http.Client{
			Transport: transport, Timeout: tryTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // most redirects turn a PUT into a GET
		},
	}, nil
}

// readAuthorities returns nil without a path.
func readAuthorities(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return roots, nil
}
