package crashing

import "testing"

func TestCrash(*testing.T) {
	go panic("in a goroutine")
	select {}
}
