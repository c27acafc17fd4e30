package api

import (
	"sync"
	"time"
)

const maxCached = 5000

// cache keeps values for a while, so that open dashboards share their reads. The zero
// value is ready.
type cache[T any] struct {
	mu      sync.Mutex
	entries map[string]cacheEntry[T]
}

type cacheEntry[T any] struct {
	value   T
	expires time.Time
}

// get returns the cached value, or loads it and keeps it for ttl.
func (c *cache[T]) get(key string, ttl time.Duration, load func() (T, error)) (T, error) {
	c.mu.Lock()
	entry := c.entries[key]
	c.mu.Unlock()
	if time.Now().Before(entry.expires) {
		return entry.value, nil
	}
	value, err := load()
	if err == nil {
		c.set(key, ttl, value)
	}
	return value, err
}

func (c *cache[T]) set(key string, ttl time.Duration, value T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[string]cacheEntry[T]{}
	}
	c.entries[key] = cacheEntry[T]{value, time.Now().Add(ttl)}
}
