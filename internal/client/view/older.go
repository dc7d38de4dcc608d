package view

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/status"
)

// olderFailsOnTrial is ServiceView.FailsOnTrial for an older node, which says so only in the text of a failing endpoint.
func olderFailsOnTrial(s status.ServiceView) bool {
	saysOnTrial := func(text string) bool { return strings.Contains(text, "(on trial)") }
	return s.Status == "up" && len(s.Trials) > 0 && slices.ContainsFunc(s.Failing, saysOnTrial)
}
