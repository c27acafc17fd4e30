package disk

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// Load returns the latest value of each key, however often the store is reopened (disk/D3) or compacted (disk/D7).
//
// The test runs thousands of random operations and compares the store with a map, both after simulated kills
// and after closing and reopening it. Segments are small, so most of them are compacted along the way.
func TestLoad_ReturnsLatestValues(t *testing.T) {
	folder := t.TempDir()
	random := rand.New(rand.NewPCG(3, 4))
	want := make(content)
	s := mustOpen(t, folder, small())
	for round := range 60 {
		for range 40 {
			s.Begin()
			for range 1 + random.IntN(8) {
				bucket := []string{"", "a", "b"}[random.IntN(3)]
				key := numbered(random.IntN(60))
				switch n := random.IntN(100); {
				case n == 0:
					s.Drop(bucket)
					delete(want, bucket)
				case n < 30:
					s.Delete(bucket, []byte(key))
					want.delete(bucket, key)
				default:
					value := strings.Repeat(numbered(random.IntN(1000)), random.IntN(20))
					s.Put(bucket, []byte(key), []byte(value))
					want.put(bucket, key, value)
				}
			}
			s.End()
			if random.IntN(4) == 0 {
				kept(s)
			}
		}
		kept(s)
		killed := mustOpen(t, copyFolder(t, folder), small())
		if got := held(t, killed); !got.equal(want) {
			t.Fatalf("round %d: killed, it holds\n%v\nwant\n%v", round, got, want)
		}
		mustClose(t, killed)
		if round%3 == 0 {
			mustClose(t, s)
			s = mustOpen(t, folder, small())
			if got := held(t, s); !got.equal(want) {
				t.Fatalf("round %d: closed and opened, it holds\n%v\nwant\n%v", round, got, want)
			}
		}
	}
	if first := segments(t, folder)[0]; strings.HasSuffix(first, "00000001.log") {
		t.Error("nothing was ever cleaned")
	}
	mustClose(t, s)
}
