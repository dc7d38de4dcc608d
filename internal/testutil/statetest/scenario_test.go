package statetest

import "time"

// epoch is the time at which every scenario begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
