// Command version prints the version that a worker would register.
package main

import (
	"fmt"

	"oneeffect/internal/wiring/process"
)

func main() { fmt.Println(process.Version()) }
