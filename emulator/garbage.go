package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Limits on uncollected garbage. Go's default, GOGC=100, doubles the memory of a process that holds a million
// messages. A fixed memory limit would instead cause continuous collection once the messages alone reached it.
const (
	garbageLeast = 64 << 20  // garbage that is always allowed; otherwise a small heap would be collected every few messages
	garbageFree  = 192 << 20 // garbage allowed once the live heap exceeds this size; below it, GOGC=100 applies
	garbageShare = 10        // lowest GOGC, for very large heaps
)

// boundGarbage adjusts the GC percentage after every collection, unless GOGC is set in the environment.
func boundGarbage() {
	if os.Getenv("GOGC") == "" {
		afterCollection(100)
	}
}

// afterCollection recomputes the GC percentage after the next collection, which it detects by attaching a
// cleanup to an unreachable object.
func afterCollection(percent int) {
	runtime.AddCleanup(new([16]byte), func(before int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		now := garbagePercent(live[0].Value.Uint64())
		if now != before {
			debug.SetGCPercent(now)
		}
		afterCollection(now)
	}, percent)
}

func garbagePercent(live uint64) int {
	switch {
	case live < garbageLeast:
		return int(garbageLeast * 100 / max(live, 1<<20))
	case live <= garbageFree:
		return 100
	}
	return int(max(garbageShare, garbageFree*100/live))
}
