package message_test

import (
	"fmt"

	"oneeffect/internal/message"
)

// Every worker and every run sends the same key.
func ExampleKey() {
	fmt.Println(message.Key("82f3", ""))
	fmt.Println(message.Key("82f3", "charge"))
	// Output:
	// 82f3
	// 82f3/charge
}
