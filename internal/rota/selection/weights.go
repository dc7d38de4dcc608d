package selection

import "github.com/rota-dns/rota/internal/rota"

// applyWeights is the step "weight". It decides which share of the clients each remaining candidate gets.
func (f *family) applyWeights() {
	f.dropWeightless()
	f.divideWeights()
	f.computeShares()
	f.handBack()
}

// dropWeightless drops the spares, which have the weight 0, if an endpoint with a weight can serve.
func (f *family) dropWeightless() {
	if !f.anyKept(f.canServeWithWeight) {
		return
	}
	for m := range f.kept {
		if m.Weight == 0 {
			m.drop(StepWeight, CauseNoWeight)
		}
	}
}

// canServeWithWeight reports whether a remaining candidate has a weight, and is expected to work. In a panic, the
// candidate must be up, or belong to the answer from before the trouble.
func (f *family) canServeWithWeight(m *Candidate) bool {
	// If beforeTrouble is set, the step "panic" has already dropped the candidates outside that answer.
	isTrusted := f.plan.mode.usesHealth() || m.EffectiveHealth() == rota.Up || f.plan.beforeTrouble != nil
	return m.Weight > 0 && isTrusted
}

// maxWeightScale keeps the largest weight, 65535, within 32 bits when it is scaled.
const maxWeightScale = 1 << 16

// divideWeights divides the weight of a Kubernetes cluster or a flattened alias among its serving addresses. Suppose
// that an alias and a server both have the weight 1. If the alias has two addresses, each gets 1, and the server gets 2.
func (f *family) divideWeights() {
	if !f.service.Shared && !f.hasHostNames() {
		return
	}
	groupSizes := map[string]uint64{}
	for i := range f.candidates {
		if group := f.weightGroup(i); group != "" && f.candidates[i].isKept() {
			groupSizes[group]++
		}
	}
	scale := f.weightScale(groupSizes)
	for i := range f.candidates {
		m := &f.candidates[i]
		size := max(groupSizes[f.weightGroup(i)], 1)
		m.Weight = uint32(uint64(m.Weight) * scale / size)
	}
}

// weightScale returns a factor for all weights, so that dividing them by the sizes of their groups gives whole numbers.
// For example, groups of two and three addresses with the weight 1 need the factor 6. At maxWeightScale, the division
// may leave a remainder.
func (f *family) weightScale(groupSizes map[string]uint64) uint64 {
	scale := uint64(1)
	for i := range f.candidates {
		size := groupSizes[f.weightGroup(i)]
		scaled := uint64(f.candidates[i].Weight) * scale
		if size > 0 && scaled%size != 0 {
			scale = min(scale*size, maxWeightScale)
		}
	}
	return scale
}

// weightGroup names the group with which candidate i shares its weight. It returns "" if the weight is not shared.
func (f *family) weightGroup(i int) string {
	e := f.endpoints[i].Endpoint
	switch {
	case e.Flattened:
		return string(e.Name)
	case f.service.Shared:
		return e.Labels[rota.ClusterLabel] + e.Labels[rota.WeightOfLabel]
	}
	return ""
}

// computeShares reduces the share of a candidate that asks for fewer clients, or is in its slow start. In a panic, all
// candidates keep their whole weight.
func (f *family) computeShares() {
	for i := range f.candidates {
		m := &f.candidates[i]
		if !m.isKept() {
			continue
		}
		f.noteReturn(i)
		slowStartPercent := f.advanceSlowStart(m)
		share := Percent(m.Asks) * slowStartPercent / 100
		if f.plan.mode.usesHealth() && share < 100 {
			m.Share = uint8(max(share, 1))
		}
	}
}

// applyLoadShares reduces the shares of busy endpoints. It runs after the step "limit", because each small change of the
// load could otherwise change which addresses are within the limit.
func (f *family) applyLoadShares() {
	for i, s := range f.endpoints {
		if m := &f.candidates[i]; s.LoadShare != 0 && m.Serves() {
			share := Percent(m.Share) * uint64(s.LoadShare) / 100
			m.Share = uint8(max(share, 1))
		}
	}
}
