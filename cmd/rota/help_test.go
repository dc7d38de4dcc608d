package main

import (
	"regexp"
	"testing"

	"github.com/spf13/cobra"
)

// cobra uses a quoted text in the help of a flag as the name of its value, so that must be one word.
func TestFlagsHaveNames(t *testing.T) {
	words := regexp.MustCompile(`(?m)^ +(-., )?--[\w-]+ \S+ \S.*$`)
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		for _, line := range words.FindAllString(c.Flags().FlagUsages(), -1) {
			t.Errorf("%s: %s", c.CommandPath(), line)
		}
		for _, sub := range c.Commands() {
			look(sub)
		}
	}
	var a app
	look(a.root(a.parts()))
}
