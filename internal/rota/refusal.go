package rota

// Refusal is the error for an order that rota refuses. The command line has flags where the web page has forms, so the
// remedy is a value, and each of them has its own words for it. Error returns the words of the API and the commands.
type Refusal struct {
	Held     bool   // a safety limit or the order of another person is in the way
	Cause    string // why the order is refused, in words that fit both the command line and the page
	Remedy   Remedy
	Addition string // follows the words for Remedy, and begins with its own punctuation
}

// Remedy is what the author of a refused order can do instead. For --force, it also says what the consequence would be.
type Remedy int

// The remedies. Each needs words in remedyWords, and in the table of the same name in internal/page.
const (
	NoRemedy Remedy = iota

	ForceMarksOne        // the last answer stays, although its only chosen endpoint has the override
	ForceMarksAll        // the same for several endpoints
	ForceMarksOrEmpties  // the same, except in services with on_all_down: none
	ForceEmpties         // all services have on_all_down: none
	ForceTakesOut        // the endpoints leave the answer
	ForceLeavesAllDown   // the endpoints leave the answer, and all others are down
	ForceKeepsStandby    // a service awaits its failback
	ForceDoesNotFailBack // a service awaits its strict failback

	OrderHere      // give the order to one node, which has no leader
	FailOverPartly // move only the services that have a standby
	ShiftAtOnce    // shift all clients without steps
	WaitOrShiftAll // wait for the end of a panic or a slow start, or else ShiftAtOnce
	ShiftForLonger // let the shift last longer than its steps take
	AddOtherFamily // give the target of a shift both address families
	NumberOfRemedies
)

// remedyWords continue the cause of a refusal. Scripts may search them, so they stay as they were released.
var remedyWords = [NumberOfRemedies]string{
	ForceMarksOne: "; with --force it is marked, and the last answer is kept until another endpoint serves",
	ForceMarksAll: "; with --force they are marked, and the last answer is kept until another endpoint serves",
	ForceMarksOrEmpties: "; with --force they are marked, and the last answer is kept until another endpoint serves, " +
		"or emptied where on_all_down is none",
	ForceEmpties:         "; with --force the answer is emptied, since on_all_down is none",
	ForceTakesOut:        "; with --force they are taken out",
	ForceLeavesAllDown:   "; with --force they are taken out, and on_all_down decides the answer",
	ForceKeepsStandby:    ". With --force, a drained standby serves on while it is up, and one in maintenance does not",
	ForceDoesNotFailBack: ". Even with --force, clients do not return to it",

	OrderHere:      ". With --here it counts at once for what this node answers or writes",
	FailOverPartly: ", and --partial moves the other services",
	ShiftAtOnce:    ": shift 100% without --over",
	WaitOrShiftAll: ": wait, or shift 100% without --over",
	ShiftForLonger: "--for counts from the beginning of the shift, so it must be longer than --over", // has no cause
	AddOtherFamily: ": add one with another --to",
}

func (r *Refusal) Error() string {
	text := r.Cause + remedyWords[r.Remedy] + r.Addition
	if r.Held {
		return "held: " + text
	}
	return text
}
