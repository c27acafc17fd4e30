package measure_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"

	"oneeffect/measure"
)

// A benchmark command runs the benchmarks (parts) that its flags select. Each adds samples to the result table.
func Example() {
	settings, err := measure.Parse(flag.NewFlagSet("bench", flag.ContinueOnError), []string{"-repeat=3"}, []string{"idle"}, io.Discard)
	if err != nil {
		log.Fatal(err)
	}
	var table measure.Table
	idle := measure.Part{Name: "idle", Measure: func(context.Context) error {
		for range settings.Repeat {
			n, err := measure.Goroutines()
			if err != nil {
				return err
			}
			table.Row("idle", "goroutines", measure.AtMost(100), "").Add(float64(n))
		}
		return nil
	}}
	if err := settings.Run(context.Background(), &table, []measure.Part{idle}, io.Discard, io.Discard); err != nil {
		log.Fatal(err)
	}
	fmt.Println(table.Find("idle").Turns(), "samples")
	// Output: 3 samples
}
