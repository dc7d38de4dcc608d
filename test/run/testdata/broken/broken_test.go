package broken

var _ = unknownName
