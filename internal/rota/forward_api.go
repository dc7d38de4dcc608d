package rota

//go:fix inline
func (h *HeldChange) Releasable() bool { return h.Forceable }
