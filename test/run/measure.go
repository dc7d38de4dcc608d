package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"time"
)

// usage is what one or more test binaries of a directory took.
type usage struct {
	Dir             string
	Wall, Processor time.Duration
}

// processorTime includes the children for which the process has waited.
func processorTime(p *os.ProcessState) time.Duration { return p.UserTime() + p.SystemTime() }

// measure runs a test binary and appends its usage to a file.
func measure(file string, command []string) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	times, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer times.Close()
	flags, err := raceFlags(dir)
	if err != nil {
		return err
	}
	test := exec.Command(command[0], append(flags, command[1:]...)...)
	test.Env = withoutCompilerSettings(os.Environ())
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	begin := time.Now()
	if err = test.Run(); test.ProcessState == nil {
		return err
	}
	return errors.Join(err, json.NewEncoder(times).Encode(usage{dir, time.Since(begin), processorTime(test.ProcessState)}))
}

// compilerGC saves the compiler and the linker about an eighth of their time.
const compilerGC = "GOGC=400"

// withoutCompilerSettings returns the environment for a test. rota obeys GOGC, but must be tested with its defaults.
func withoutCompilerSettings(environment []string) []string {
	return slices.DeleteFunc(environment, func(variable string) bool { return variable == compilerGC })
}

// readUsage returns the sums of what measure wrote, by directory.
func readUsage(file string) (map[string]usage, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	sums := map[string]usage{}
	for line := range bytes.Lines(text) {
		var u usage
		if err := json.Unmarshal(line, &u); err != nil {
			return nil, err
		}
		u.Wall += sums[u.Dir].Wall
		u.Processor += sums[u.Dir].Processor
		sums[u.Dir] = u
	}
	return sums, nil
}
