package oneeffect

import (
	"net/http"
	"testing"
)

func TestHTTPClient_PoolsAConnectionPerTask(t *testing.T) {
	for concurrency, want := range map[int]int{0: 256, 512: 512} {
		pool := NewWorker(Config{Concurrency: concurrency}).HTTPClient().Transport.(transport).pooled.(*http.Transport)
		if pool.MaxIdleConnsPerHost != want {
			t.Errorf("concurrency %d: the pool holds %d connections, want %d", concurrency, pool.MaxIdleConnsPerHost, want)
		}
	}
}
