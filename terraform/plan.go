package main

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// ValidateConfig checks what rota does not see. Terraform calls it again when unknown values have become known.
func (r *definitionResource) ValidateConfig(_ context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	attributes := attributesOf(req.Config.Raw)
	if v := attributes["wait"]; v.IsKnown() && !v.IsNull() {
		if wait := as[string](v); wait != waitStored && !waits(wait) {
			resp.Diagnostics.AddAttributeError(path.Root("wait"), "Wrong value of wait",
				fmt.Sprintf("Write %q, %q or %q, not %q.", waitStored, waitAnswered, waitMoved, wait))
		}
	}
	if r.kind != endpointKind {
		return
	}
	isKnown := attributes["address"].IsKnown() && attributes["alias"].IsKnown()
	if isKnown && endpointOf(attributes) == "" { // the requests would be about the whole service
		resp.Diagnostics.AddError("The endpoint has no address", "Set address to an IP address or a host name, or set alias.")
	}
}

// ModifyPlan lets rota check a change. The plan has the values as the configuration writes them, even if the state has
// equal ones in another form: other expressions rely on that form, and so does Terraform when it plans a second time.
func (r *definitionResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		r.warnOfRemoval(req.State.Raw, &resp.Diagnostics)
		return
	}
	isNew := req.State.Raw.IsNull()
	if isNew {
		successorKey.set(ctx, resp.Private, r.kind.plannedID(req.Plan.Raw))
	} else {
		was, planned := attributesOf(req.State.Raw), attributesOf(req.Plan.Raw)
		if name := r.kind.serviceAttribute; !sameName(was[name], planned[name]) {
			resp.RequiresReplace.Append(path.Root(name)) // Terraform then plans it again as a new one
			if planned[name].IsKnown() {                 // otherwise the new name may be the old one
				r.warnOfRemoval(req.State.Raw, &resp.Diagnostics)
			}
			return
		}
		if r.meansTheSame(was, planned) {
			if !exactFormKey.get(ctx, req.Private) { // an upgrade of the provider must leave an empty plan empty
				resp.Plan.Raw = tftypes.NewValue(req.Plan.Schema.Type().TerraformType(ctx), inFormOf(was, planned))
			}
			return
		}
	}
	if r.client != nil && resp.Plan.Raw.IsFullyKnown() { // otherwise Terraform calls again during the apply
		resp.Diagnostics.Append(r.check(ctx, r.kind.definitionOf(resp.Plan.Raw), isNew)...)
	}
}

// warnOfRemoval is for a plan that destroys a resource. A renamed resource looks harmless in a plan, but Terraform
// destroys the old resource independently of the new one, and so takes a name in use out of the DNS.
func (r *definitionResource) warnOfRemoval(state tftypes.Value, found *diag.Diagnostics) {
	if r.kind != serviceKind || state.IsNull() {
		return
	}
	name := canonical(as[string](attributesOf(state)[r.kind.serviceAttribute]))
	found.AddWarning("A name will be removed from the DNS",
		"This plan destroys the service "+name+", so rota will remove the records of that name, unless rota's configuration "+
			"file also defines it. If you have only renamed the resource or moved it to a module, add a `moved` block.")
}

// plannedID returns the canonical id of a planned resource, or "" if the id is not known yet.
func (k *kind) plannedID(planned tftypes.Value) string {
	attributes := attributesOf(planned)
	if !attributes[k.serviceAttribute].IsKnown() {
		return ""
	}
	s := subject{service: as[string](attributes[k.serviceAttribute])}
	if k == endpointKind {
		if !attributes["address"].IsKnown() || !attributes["alias"].IsKnown() {
			return ""
		}
		s.endpoint = endpointOf(attributes)
	}
	return s.canonical().id()
}

func (r *definitionResource) meansTheSame(was, planned map[string]tftypes.Value) bool {
	for key, v := range planned {
		if key != r.kind.serviceAttribute && !same(key, was[key], v) {
			return false
		}
	}
	return true
}

// inFormOf replaces the planned values by the equal ones of the state.
func inFormOf(was, planned map[string]tftypes.Value) map[string]tftypes.Value {
	for key, v := range planned {
		if !v.IsNull() { // a null must keep the type that it has in the configuration
			planned[key] = was[key]
		}
	}
	return planned
}

// check returns rota's errors and warnings about a definition.
func (r *definitionResource) check(ctx context.Context, d definition, isNew bool) (found diag.Diagnostics) {
	if isNew && r.client.hasPredecessor(d.subject) {
		return nil // after an error here, the state would lack the kept definition, so Create has to report it
	}
	out, err := r.client.dryRun(ctx, d)
	switch {
	case isNotAdded(err): // the same apply may create the service of this endpoint
	case err != nil:
		found.AddError("Cannot plan "+d.String(), err.Error())
	case isNew && out.Result != "created": // no error, because -replace looks the same
		found.AddWarning("The "+r.kind.name+" exists",
			d.id()+" cannot be created unless this plan replaces or destroys it. To keep it, import it.")
	}
	for _, w := range out.warningsToShow() {
		found.AddWarning("Warning of rota", d.id()+": "+w)
	}
	return found
}
