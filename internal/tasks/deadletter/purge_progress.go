package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/delivery"
)

const (
	progressPeriod  = 5 * time.Second // how often a purge reports its progress and saves its bookmark
	bookmarkTimeout = 2 * time.Second // limits that write, which may follow the caller's deadline
)

// resume reads the bookmark of an unfinished purge, if there is one.
func (r *purging) resume(ctx context.Context) (err error) {
	if r.Bookmarks != nil {
		r.mark, err = r.Bookmarks.Bookmark(ctx, r.name)
	}
	if r.stored = len(r.mark.Next) > 0; !r.stored {
		r.mark.Next = map[string]int64{}
	}
	return err
}

// advance records that a queue has no message of the tasks before the sequence number next.
func (r *purging) advance(ctx context.Context, queue string, next int64, peeked int) {
	r.mark.Next[queue], r.mark.Peeked = next, r.mark.Peeked+peeked
	if time.Since(r.reported) < progressPeriod {
		return
	}
	_ = r.save(ctx) // it matters only if the process is killed
	if r.reported = time.Now(); r.OnProgress != nil {
		r.OnProgress(r.mark.Peeked)
	}
}

// finish saves the bookmark if the purge has failed, and otherwise removes it. It returns the purge's error.
func (r *purging) finish(ctx context.Context, failure error) error {
	if failure == nil {
		if r.stored {
			_ = r.store(ctx, delivery.Bookmark{}) // one that stays is still true, and expires
		}
		return nil
	}
	if err := r.save(ctx); err != nil {
		return errors.Join(failure, fmt.Errorf("save the progress: %w", err))
	}
	if ctx.Err() != nil {
		return UnfinishedError{r.mark.Peeked, failure}
	}
	return failure
}

func (r *purging) save(ctx context.Context) error {
	if r.Bookmarks == nil || len(r.mark.Next) == 0 {
		return nil
	}
	r.stored = true
	return r.store(ctx, delivery.Bookmark{Next: r.mark.Next, Peeked: r.mark.Peeked, Warnings: r.warnings()})
}

func (r *purging) store(ctx context.Context, b delivery.Bookmark) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bookmarkTimeout)
	defer cancel()
	return r.Bookmarks.SetBookmark(ctx, r.name, b)
}

// warnings returns those of this purge, and of the purges that it continues.
func (r *purging) warnings() []string {
	all := slices.Clone(r.mark.Warnings)
	if r.Doubts != nil {
		all = append(all, r.Doubts()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (r *purging) warnBlind(entity, why string) {
	text := fmt.Sprintf("%s %s, so a peek may miss a message of the task, which then stays until a worker receives it", entity, why)
	if !slices.Contains(r.mark.Warnings, text) {
		r.mark.Warnings = append(r.mark.Warnings, text)
	}
}
