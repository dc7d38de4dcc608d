package page

import (
	"errors"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
)

const (
	ifForced   = ". If you proceed anyway, "
	answerKept = "the last answer is kept until another endpoint serves"
)

// remedyWords continue the cause of a rota.Refusal. They name the parts of a form where the API names flags.
var remedyWords = [rota.NumberOfRemedies]string{
	rota.ForceMarksOne:        ifForced + answerKept,
	rota.ForceMarksAll:        ifForced + answerKept,
	rota.ForceMarksOrEmpties:  ifForced + answerKept + ", or emptied where on_all_down is none",
	rota.ForceEmpties:         ifForced + "the answer is emptied, since on_all_down is none",
	rota.ForceTakesOut:        ifForced + "the chosen endpoints are taken out",
	rota.ForceLeavesAllDown:   ifForced + "the chosen endpoints are taken out, and on_all_down decides the answer",
	rota.ForceKeepsStandby:    ifForced + "a drained standby serves on while it is up, and one in maintenance does not",
	rota.ForceDoesNotFailBack: ". Even if you proceed anyway, clients do not return to it",

	rota.OrderHere:      ". If you use the command line with `--here`, the change counts at once for what this node answers or writes",
	rota.FailOverPartly: ", and the preview offers to move the other services",
	rota.ShiftAtOnce:    ": shift 100% at once",
	rota.WaitOrShiftAll: ": wait, or shift 100% at once",
	rota.ShiftForLonger: "“End after” counts from the beginning of the shift, so it must be longer than “Gradually over”",
	rota.AddOtherFamily: ": choose a host or a site that has both address families",
}

// formErrorText returns why a form was refused, for a page that shows the form again.
func formErrorText(err error) string {
	if r, ok := errors.AsType[*rota.Refusal](err); ok {
		return r.Cause + remedyWords[r.Remedy] + r.Addition
	}
	if errors.Is(err, auth.ErrOldForm) {
		return auth.OldFormCause + ": check the form below, and send it again"
	}
	return err.Error()
}

// formError returns formErrorText as a notice.
func formError(err error) *notice { return &notice{Bad: true, Text: formErrorText(err)} }
