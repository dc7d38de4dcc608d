package exporter

import "github.com/rota-dns/rota/internal/rota"

// History is what earlier pages of one target have shown about the rules. The zero value knows no page.
type History struct {
	passed rota.RuleSet // at any time
	failed rota.RuleSet // at their last measurement
}

// Remember adds the results of a page to the history. It then counts a rule as violated if the rule has passed, has
// failed at its last measurement, and now matches no series: an exporter drops the series of a disk that has broken.
// A rule that has never passed may not fit the machine, so removing its metric can be the repair.
func (e *Rules) Remember(h *History, j *Results) {
	h.passed |= j.Measured &^ j.violated
	h.failed = h.failed&^j.Measured | j.violated
	vanished := h.passed & h.failed & j.missing
	for i, name := range e.names {
		if vanished.Has(i) {
			appendText(&j.Violated, "%s failed, and then its metric vanished; "+
				"it fails until the metric is back, the check is edited, or rota restarts", name)
		}
	}
}
