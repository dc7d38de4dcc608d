package page

import (
	"net/http"
	"strings"
)

// conflictError refuses a form because the state has changed since its page was made.
type conflictError string

func (e conflictError) Error() string { return string(e) }

// GetStatus is for statusOf.
func (conflictError) GetStatus() int { return http.StatusConflict }

// formWords replaces the flags in the API's messages by what a form has in their place. Flags that belong to a quoted
// command stay.
var formWords = strings.NewReplacer(
	"; with --force it is marked, and ", ". If you proceed anyway, ",
	"; with --force they are marked, and ", ". If you proceed anyway, ",
	"; with --force they are ", ". If you proceed anyway, the chosen endpoints are ",
	"; with --force ", ". If you proceed anyway, ",
	"With --force,", "If you proceed anyway,",
	"Even with --force,", "Even if you proceed anyway,",
	"With --here it counts", "If you use the command line with `--here`, the change counts",
	"--partial moves", "the preview offers to move",
	"--for counts", "“End after” counts",
	"longer than --over", "longer than “Gradually over”",
	"without --over", "at once",
	"add one with another --to", "choose a host or a site that has both address families",
	": load it again", ": check the form below, and send it again",
)

// refusalText returns an error of the API in the words of the page.
func refusalText(err error) string {
	return formWords.Replace(strings.TrimPrefix(err.Error(), "held: "))
}

// refusal tells the reader why a form was refused.
func refusal(err error) *notice { return &notice{Bad: true, Text: refusalText(err)} }
