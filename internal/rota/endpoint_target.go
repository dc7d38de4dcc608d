package rota

// A Kubernetes object can point to another name of rota, its target. Such an alias is not probed. If it competes with
// other endpoints, package kube gives it conditions, and a check whose name says where these come from.
const (
	CheckOfTarget      = "target"
	CheckOfApplication = "application"
)

// FollowsTarget reports whether the endpoint is an alias to another name of rota.
func (e *Endpoint) FollowsTarget() bool { return e.Alias && e.Monitor == Placeholder(e.Name) }

// HasConditionsOfTarget reports whether the conditions of the endpoint stand for the health of its target.
func (e *Endpoint) HasConditionsOfTarget() bool {
	return e.FollowsTarget() && len(e.Checks) > 0 && e.Checks[0].Check.Name == CheckOfTarget
}

// Overrule is Conditions.Overrule, but its reason names the target if that is the cause.
func (e *Endpoint) Overrule(checked Status) (health Status, reason string) {
	health, reason = e.Conditions.Overrule(checked)
	if reason != "" && e.HasConditionsOfTarget() {
		reason = "that name has no endpoint that is up"
	}
	return health, reason
}
