package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Restoration is what a restore has left in doubt.
type Restoration struct {
	Tasks      []UnfinishedTask `json:"tasks"`      // they have failed as Restored
	Sleeping   int              `json:"sleeping"`   // the workflows that continue, because their Sleep has not ended
	MayHaveRun []string         `json:"mayHaveRun"` // the keys of the scheduled times that no worker starts
}

// restore fails the consumer's open tasks, and moves its schedules to the present. The caller stores id afterwards, so no
// worker starts in a new account if it is interrupted (registry/I3).
func (o *Source) restore(ctx context.Context, id *registry.Identity, fleet registry.Fleet, r AcceptRequest, done *Accepted) error {
	account, reason := o.Records.Account(), message.Line(r.Reason)
	// Tasks may have started since this restore was accepted. A restore within one account differs only in its reason.
	repeat := id.Account == account && id.Restore == reason && reason != ""
	for _, registration := range fleet.OfConsumer(id.Consumer).Registrations {
		for _, w := range registration.Workers { // the restored registrations may still show the old account's workers as live
			if w.Live(fleet.Now) && cmp.Or(w.Account, account) == account && !repeat {
				return tasks.Later.Errorf("worker %s runs on this account, and could repeat an effect meanwhile: stop the workers, wait for taskctl workers wait, and repeat the command", w.ID)
			}
		}
	}
	done.Restored = &Restoration{}
	err := o.restoreSchedules(ctx, id, done.Restored, repeat, r.DryRun)
	if err == nil {
		err = o.restoreTasks(ctx, fleet.Now, done.Restored, repeat, r.DryRun)
	}
	if !repeat {
		id.Account, id.Restore = account, reason
		id.Restart(fleet.Now)
		done.Changes = append(done.Changes, "the restored account is "+account)
	}
	return err
}

func (o *Source) restoreSchedules(ctx context.Context, id *registry.Identity, found *Restoration, repeat, dryRun bool) error {
	items, err := o.storedSchedules(ctx, id)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(items)) {
		s := items[name]
		times, err := cron.Parse(s.Expression(), s.Zone)
		if !repeat && err == nil {
			if s.Item = s.Restore(s.Now); !dryRun {
				_, err = o.Records.Schedules().Write(ctx, name, s)
			}
		}
		if err != nil {
			return fmt.Errorf("continue the schedule of type %q from now: %w", name, err)
		}
		for _, due := range s.MayHaveRun(times) {
			found.MayHaveRun = append(found.MayHaveRun, schedule.Key(name, due))
		}
	}
	return nil
}

func (o *Source) restoreTasks(ctx context.Context, now time.Time, found *Restoration, repeat, dryRun bool) error {
	err := o.eachOpen(ctx, nil, func(s claim.Stored) error {
		if _, fails := claim.Restore(&s.Claim, s.Age, now, ""); !fails {
			found.Sleeping++
		} else if !repeat || s.Claim.Restored() {
			found.Tasks = append(found.Tasks, UnfinishedTask{Key: s.Claim.Origin.Key, Status: s.Claim.Status.Name(), Claim: s.Claim.ID})
		}
		return nil
	})
	slices.SortFunc(found.Tasks, func(a, b UnfinishedTask) int { return cmp.Compare(a.Key, b.Key) })
	if err != nil || repeat || dryRun {
		return err
	}
	claims := o.manager()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	_ = concurrency.ForEach(len(found.Tasks), markConcurrency, func(i int) error { // the first error is the context's cause
		if ctx.Err() != nil {
			return nil
		}
		if err := outlastThrottling(ctx, func() error { return claims.Restore(ctx, found.Tasks[i].Claim, now) }); err != nil {
			stop(err)
		}
		found.Tasks[i].Status = claim.StatusFailed.Name()
		return nil
	})
	return context.Cause(ctx)
}
