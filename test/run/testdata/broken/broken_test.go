package broken

func Example() { unknownName() }
