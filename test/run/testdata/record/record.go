// Package record lets the sample tests say how they were run.
package record

import (
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"testing"
)

// Ran appends the test's name to the file $RECORD, with "+race" under the race detector.
func Ran(t *testing.T) {
	name := t.Name()
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		name += "+race"
	}
	if os.Getenv("GOGC") == "400" {
		t.Error("the test has inherited the compiler's setting of the garbage collector")
	}
	file, err := os.OpenFile(os.Getenv("RECORD"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	fmt.Fprintln(file, name)
}
