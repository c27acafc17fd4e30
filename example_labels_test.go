package oneeffect_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/errgroup"

	"oneeffect"
)

func registerLabelledSeats(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "seats.sync", syncSeats, oneeffect.WithAttempts(50),
		oneeffect.WithLabels(func(m accountChanged) map[string]string { return map[string]string{"account": m.Account} }))
}

// tasksOf returns an account's tasks. It finds a finished task only for the retention that -keep sets.
func tasksOf(ctx context.Context, w *oneeffect.Worker, account string) (tasks []oneeffect.Ref, _ error) {
	for info, err := range w.List(ctx, oneeffect.TaskFilter{Labels: map[string]string{"account": account}}) {
		if err != nil {
			return nil, err
		}
		tasks = append(tasks, info.Ref)
	}
	return tasks, nil
}

// eraseAll returns the tasks that it could not erase. Pass those to it again: they may have lost their labels already.
func eraseAll(ctx context.Context, w *oneeffect.Worker, tasks []oneeffect.Ref) (left []oneeffect.Ref, _ error) {
	errs := make([]error, len(tasks))
	var erasing errgroup.Group
	erasing.SetLimit(50) // concurrent erases share their search of the queue
	for i, task := range tasks {
		erasing.Go(func() error {
			errs[i] = eraseIfSettled(ctx, w, task)
			return nil
		})
	}
	_ = erasing.Wait()
	for i, err := range errs {
		if err != nil {
			left = append(left, tasks[i])
		}
	}
	return left, errors.Join(errs...)
}

// eraseIfSettled leaves a running or half-done task to a person, because an erase deletes the record of what it has applied.
func eraseIfSettled(ctx context.Context, w *oneeffect.Worker, task oneeffect.Ref) error {
	info, err := w.Get(ctx, task)
	if err != nil {
		return err
	}
	halfDone := info.Status == oneeffect.StatusFailed && (info.Effect == oneeffect.EffectPartial || info.Effect == oneeffect.EffectUnknown)
	if halfDone || info.Status == oneeffect.StatusRunning {
		return fmt.Errorf("task %s is %s with the effect %s: finish it, or undo its steps and cancel it", info.ID, info.Status, info.Effect)
	}
	return w.Erase(ctx, task)
}

// A customer asks for the deletion of their data. Their tasks are found by a label, and erased.
func ExampleWorker_List_erase() {
	apis := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"Count":5}`) })
	local := startLocal(ordersQueue("seats.sync"), apis, registerLabelledSeats) // a worker on emulators
	defer local.stop()
	ctx, w := local.ctx, local.worker
	for number, account := range map[string]string{"17": "acme", "18": "acme", "19": "globex"} {
		local.send(number, fmt.Sprintf(`{"number":%q,"account":%q}`, number, account))
	}
	local.waitUntilEmpty()

	tasks, err := tasksOf(ctx, w, "acme")
	panicOn(err)
	left, err := eraseAll(ctx, w, tasks)
	fmt.Println("found", len(tasks), "and failed to erase", len(left), err)

	for _, account := range []string{"acme", "globex"} {
		tasks, err = tasksOf(ctx, w, account)
		fmt.Println(account, "has", len(tasks), err)
	}
	// Output:
	// found 2 and failed to erase 0 <nil>
	// acme has 0 <nil>
	// globex has 1 <nil>
}
