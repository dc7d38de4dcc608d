package main

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// serviceData is the data source rota_service. It reads any service, wherever that is defined.
type serviceData struct{ client *client }

var _ datasource.DataSourceWithConfigure = (*serviceData)(nil)

type serviceStatus struct {
	Name      string           `tfsdk:"name" json:"-"`
	Status    string           `tfsdk:"status" json:"status"`
	Level     string           `tfsdk:"level" json:"level"`
	Answer    []string         `tfsdk:"answer" json:"answer"`
	TTL       int64            `tfsdk:"ttl" json:"ttl"`
	Endpoints []endpointStatus `tfsdk:"endpoints" json:"-"`
}

type endpointStatus struct {
	Address  string `tfsdk:"address" json:"endpoint"`
	Verdict  string `tfsdk:"verdict" json:"verdict"`
	InAnswer bool   `tfsdk:"in_answer" json:"in_answer"`
	Why      string `tfsdk:"why" json:"why"`
}

func (*serviceData) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_service"
}

func (*serviceData) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	text := func(description string) schema.Attribute {
		return schema.StringAttribute{Computed: true, Description: description}
	}
	endpoint := schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
		"address":   text("The IP address."),
		"verdict":   text("The result of its checks: up, down, draining or unknown."),
		"in_answer": schema.BoolAttribute{Computed: true, Description: "Whether rota wants clients to get it."},
		"why":       text("Why it is in the answer, or is not."),
	}}
	resp.Schema.Description = "The current status and answer of a service."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"name":   schema.StringAttribute{Required: true, Description: "The domain name."},
		"status": text("The health of the endpoints: up, degraded, down, panic, warmup, empty or disabled."),
		"level":  text("The worst problem of the service, also in its DNS: ok, note, unknown, warning or outage."),
		"answer": schema.ListAttribute{
			Computed: true, ElementType: types.StringType,
			Description: "The addresses and aliases that rota wants clients to get.",
		},
		"ttl":       schema.Int64Attribute{Computed: true, Description: "The TTL of the records, in seconds."},
		"endpoints": schema.ListNestedAttribute{Computed: true, NestedObject: endpoint, Description: "All endpoints."},
	}
}

func (d *serviceData) Configure(_ context.Context, req datasource.ConfigureRequest, _ *datasource.ConfigureResponse) {
	d.client, _ = req.ProviderData.(*client)
}

func (d *serviceData) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var name string
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("name"), &name)...)
	if resp.Diagnostics.HasError() {
		return
	}
	status, err := d.client.status(ctx, name)
	// This read does not ask the leader, so a follower may lack a service that the same apply has just created.
	if hasStatus(err, http.StatusNotFound) && pause(ctx, 2*time.Second) == nil {
		status, err = d.client.status(ctx, name)
	}
	if err != nil {
		resp.Diagnostics.AddError("Cannot read service "+name, err.Error())
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, status)...)
}

func (c *client) status(ctx context.Context, name string) (serviceStatus, error) {
	var out struct {
		Service   serviceStatus
		Endpoints []endpointStatus
	}
	_, err := c.send(ctx, &request{method: http.MethodGet, path: "services/" + url.PathEscape(name)}, &out)
	out.Service.Name = name
	out.Service.Endpoints = out.Endpoints
	return out.Service, err
}
