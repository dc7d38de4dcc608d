package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// serviceKey is a key of a service in rota's configuration, and an attribute of the resource.
type serviceKey struct {
	name        string
	required    bool
	description string
}

// serviceResource is rota_service.
type serviceResource struct{ client *client }

var _ interface {
	resource.ResourceWithConfigure
	resource.ResourceWithModifyPlan
	resource.ResourceWithImportState
} = (*serviceResource)(nil)

func (*serviceResource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_service"
}

func (*serviceResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Description = "A domain name with its endpoints and checks."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"name":      schema.StringAttribute{Required: true, Description: "The domain name."},
		"take_over": schema.BoolAttribute{Optional: true, Description: "Accept a name that rota's configuration file still has. It moves when the file drops it."},
	}
	for _, k := range serviceKeys {
		resp.Schema.Attributes[k.name] = schema.DynamicAttribute{Required: k.required, Optional: !k.required, Description: k.description}
	}
}

func (r *serviceResource) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	r.client, _ = req.ProviderData.(*client)
}

// definitionOf reads a resource that is fully known.
func definitionOf(v tftypes.Value) definition {
	attributes := attributesOf(v)
	d := definition{as[string](attributes["name"]), as[bool](attributes["take_over"]), map[string]any{}}
	for _, k := range serviceKeys {
		if x := toJSON(attributes[k.name]); x != nil {
			d.keys[k.name] = x
		}
	}
	return d
}

func sameName(a, b tftypes.Value) bool {
	return a.IsKnown() && b.IsKnown() && strings.EqualFold(strings.TrimSuffix(as[string](a), "."), strings.TrimSuffix(as[string](b), "."))
}

// ModifyPlan leaves out what is only written in another way, and lets rota check the rest.
func (r *serviceResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	isNew := req.State.Raw.IsNull()
	if !isNew {
		was, planned := attributesOf(req.State.Raw), attributesOf(req.Plan.Raw)
		if !sameName(was["name"], planned["name"]) {
			resp.RequiresReplace.Append(path.Root("name")) // Terraform then plans it again as a new one
			return
		}
		changed := false
		for key, v := range planned {
			if key != "name" && !same(key, was[key], v) {
				changed = true
			} else if !v.IsNull() { // a null must keep the type that it has in the configuration
				planned[key] = was[key]
			}
		}
		if resp.Plan.Raw = tftypes.NewValue(req.Plan.Schema.Type().TerraformType(ctx), planned); !changed {
			return
		}
	}
	if r.client != nil && resp.Plan.Raw.IsFullyKnown() { // otherwise Terraform calls again during the apply
		resp.Diagnostics.Append(r.check(ctx, definitionOf(resp.Plan.Raw), isNew)...)
	}
}

// check returns rota's errors and warnings about a definition.
func (r *serviceResource) check(ctx context.Context, d definition, isNew bool) (found diag.Diagnostics) {
	out, err := r.client.dryRun(ctx, d)
	if err != nil {
		found.AddError("Cannot plan service "+d.name, err.Error())
	} else if isNew && out.Result != "created" { // no error, because -replace looks the same
		found.AddWarning("The service exists", d.name+" cannot be created unless this plan destroys it first. To keep it, import it.")
	}
	for _, w := range out.Warnings {
		if !strings.Contains(w, "this request removes") { // the plan shows that
			found.AddWarning("Warning of rota", d.name+": "+withoutPositions(w))
		}
	}
	return found
}

func (r *serviceResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	d := definitionOf(req.Plan.Raw)
	etag, err := r.client.write(ctx, d, "")
	if err != nil {
		resp.Diagnostics.AddError("Cannot create service "+d.name, err.Error())
		return
	}
	resp.State.Raw = req.Plan.Raw
	resp.Diagnostics.Append(setETag(ctx, resp.Private, etag)...)
}

func (r *serviceResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	d := definitionOf(req.Plan.Raw)
	etag, err := r.client.write(ctx, d, etagOf(ctx, req.Private))
	if err != nil {
		resp.Diagnostics.AddError("Cannot change service "+d.name, err.Error())
		return
	}
	resp.State.Raw = req.Plan.Raw
	resp.Diagnostics.Append(setETag(ctx, resp.Private, etag)...)
}

// Read keeps the state while the ETag is the same, because rota hides secrets and adds a default publisher.
func (r *serviceResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	attributes, name := attributesOf(req.State.Raw), definitionOf(req.State.Raw).name
	keys, etag, err := r.client.read(ctx, name)
	switch {
	case errors.Is(err, errGone):
		resp.State.RemoveResource(ctx)
		return
	case err != nil:
		resp.Diagnostics.AddError("Cannot read service "+name, err.Error())
		return
	case etag == etagOf(ctx, req.Private):
		return
	}
	for _, k := range serviceKeys {
		attributes[k.name] = refreshed(k.name, attributes[k.name], fromJSON(keys[k.name]))
		delete(keys, k.name)
	}
	for key := range keys {
		resp.Diagnostics.AddWarning("The provider is older than rota", fmt.Sprintf("%s has the key %q, which the next change removes. Upgrade the provider.", name, key))
	}
	resp.State.Raw = tftypes.NewValue(req.State.Schema.Type().TerraformType(ctx), attributes)
	resp.Diagnostics.Append(setETag(ctx, resp.Private, etag)...)
}

func (r *serviceResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	name := definitionOf(req.State.Raw).name
	if err := r.client.delete(ctx, name); err != nil {
		resp.Diagnostics.AddError("Cannot delete service "+name, err.Error())
	}
}

func (*serviceResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("name"), req, resp)
}

// privateState is the part of a resource's state that no plan shows. Its values are JSON.
type privateState interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

// etagOf returns the version of the service that the state describes; "" during an import.
func etagOf(ctx context.Context, p privateState) (etag string) {
	text, _ := p.GetKey(ctx, "etag")
	_ = json.Unmarshal(text, &etag)
	return etag
}

func setETag(ctx context.Context, p privateState, etag string) diag.Diagnostics {
	text, _ := json.Marshal(etag)
	return p.SetKey(ctx, "etag", text)
}
