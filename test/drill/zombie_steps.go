package drill

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/telemetry"
)

// zombie is a worker that is suspended past its lease, and the task that it claimed.
type zombie struct {
	*app
	zombieOptions
	id, dir    string
	taskType   string
	wantStatus claim.Status // the claim's status after the takeover
	lock       time.Duration

	eventLog    eventLog
	cmd         *exec.Cmd
	exited      chan struct{} // closed once the worker has exited
	task        string
	trace       string
	finishedSeq uint64 // sequence number of the event in which another worker finished the task
	report      zombieReport
}

const (
	delaySuffix    = "-slowly" // name suffix of the fault rule that keeps the other workers busy
	cleanupTimeout = 5 * time.Second
)

// run performs the drill. It always kills the worker and removes its fault rules.
func (z *zombie) run(ctx context.Context) error {
	z.eventLog = eventLog{base: z.control}
	if err := z.eventLog.skip(ctx); err != nil {
		return err
	}
	if err := z.start(ctx); err != nil {
		return err
	}
	defer z.kill()
	defer func() {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		for _, rule := range []string{z.id + delaySuffix, z.id} {
			_ = z.eventLog.request(cleanup, http.MethodDelete, "/control/rules/"+rule, nil) // the rule or its worker may be gone already
		}
	}()
	for _, step := range []func(context.Context) error{z.holdCall, z.suspendAndResend, z.awaitTakeover, z.resume, z.countEffects} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// start starts the worker and waits until it is ready.
func (z *zombie) start(ctx context.Context) error {
	if err := os.Mkdir(z.dir, 0o700); err != nil {
		return err
	}
	handlers := filepath.Join(z.dir, "handlers.yaml")
	if err := os.WriteFile(handlers, zombieHandlers, 0o600); err != nil {
		return err
	}
	log, err := os.Create(z.logPath())
	if err != nil {
		return err
	}
	defer log.Close() // the worker process keeps writing through its own file descriptor
	flags, variables := z.Reach()
	z.cmd = exec.Command(z.worker, slices.Concat([]string{"-id=" + z.id, "-handlers=" + handlers, "-lock=" + z.lock.String()}, zombieFlags, flags)...)
	z.cmd.Env = slices.Concat(z.Env, variables, []string{"CRM_URL=" + z.downstream, "PRINT_URL=" + z.downstream})
	z.cmd.Stderr, z.cmd.WaitDelay = log, waitDelay
	stdout, err := z.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := z.cmd.Start(); err != nil {
		return err
	}
	ready := make(chan struct{})
	z.exited = make(chan struct{})
	go func() {
		var once sync.Once
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			if lines.Text() == "ready" {
				once.Do(func() { close(ready) })
			}
		}
		_, _ = io.Copy(io.Discard, stdout) // drain the pipe in case the scanner stopped at a line that was too long
		_ = z.cmd.Wait()                   // z.cmd.ProcessState has the result
		close(z.exited)
	}()
	select {
	case <-ready:
		return nil
	case <-z.exited:
		return fmt.Errorf("the worker exited before it was ready (%v); its log:\n%s", z.cmd.ProcessState, z.workerLog())
	case <-ctx.Done():
		z.kill()
		return context.Cause(ctx)
	}
}

func (z *zombie) logPath() string { return filepath.Join(z.dir, "worker.log") }

func (z *zombie) workerLog() string {
	text, err := os.ReadFile(z.logPath())
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// kill ends the worker, even if it is suspended.
func (z *zombie) kill() {
	_ = z.cmd.Process.Kill() // it may have exited already
	<-z.exited
}

// maxSubmissions limits the tasks submitted until the drill's worker claims one.
const maxSubmissions = 200

// holdCall submits tasks until the drill's worker claims one, and makes the emulator withhold the response to its
// downstream call. To keep the other workers from receiving every task, holdCall first delays all downstream calls, so
// that those workers reach their concurrency limit. Their tasks complete normally.
func (z *zombie) holdCall(ctx context.Context) error {
	busy := map[string]any{"name": z.id + delaySuffix, "do": "delay", "delay": "3s", "match": map[string]any{"service": "downstream"}}
	if err := z.eventLog.request(ctx, http.MethodPost, "/control/rules", busy); err != nil {
		return err
	}
	claimed, err := z.submitUntilClaimed(ctx)
	if err != nil {
		return err
	}
	hold := map[string]any{
		"name": z.id, "when": "after", "do": "hold", "times": 1, "match": map[string]any{"service": "downstream", "client": z.id},
	}
	if err := z.eventLog.request(ctx, http.MethodPost, "/control/rules", hold); err != nil {
		return err
	}
	if err := z.eventLog.request(ctx, http.MethodDelete, "/control/rules/"+z.id+delaySuffix, nil); err != nil {
		return err
	}
	z.report = zombieReport{Type: z.taskType, Task: z.task}
	z.report.addStep("claimed by "+z.id, "Cosmos DB event %d: claim created with a lease of %v", claimed.Seq, zombieLease)
	held, err := z.eventLog.await(ctx, "the worker's downstream call", func(e event) bool { return e.Kind == "rule-reached" && e.Rule == z.id })
	if err != nil {
		return fmt.Errorf("%w; its log:\n%s", err, z.workerLog())
	}
	z.report.addStep("call applied", "downstream event %d: effect applied, response delayed", held.Seq)
	return nil
}

func (z *zombie) submitUntilClaimed(ctx context.Context) (event, error) {
	for n := range maxSubmissions {
		id := fmt.Sprintf("%s-%d", z.id, n+1)
		header, trace := command.NewTrace() // a call without an idempotency key can be recognised only by its trace ID
		if err := z.submitTask(ctx, id, header); err != nil {
			return event{}, err
		}
		e, err := z.eventLog.await(ctx, "a worker to claim "+id, func(e event) bool {
			return e.Entity == "claims" && e.Operation == "create" && e.Key == id && e.Status == http.StatusCreated
		})
		if err != nil {
			return event{}, err
		}
		if e.Client == z.id {
			z.task, z.trace = id, trace
			return e, nil
		}
	}
	return event{}, fmt.Errorf("other workers claimed all %d submitted tasks before the drill's worker could", maxSubmissions)
}

func (z *zombie) submitTask(ctx context.Context, id, traceparent string) error {
	api, err := client.New(z.OrchestratorURL, client.Options{Header: http.Header{"Traceparent": {traceparent}}, Timeout: requestTimeout})
	if err == nil {
		_, err = api.Submit(ctx, client.Submission{ExecutionID: id, Type: z.taskType, Payload: []byte(`{"name":"Ada Lovelace"}`)})
	}
	return err
}

// suspendAndResend suspends the worker, releases the withheld response, and sends a duplicate of the task
// message, as the outbox relay might.
func (z *zombie) suspendAndResend(ctx context.Context) error {
	if err := suspend(z.cmd.Process.Pid); err != nil {
		return err
	}
	z.report.addStep("suspended with SIGSTOP", "process %d", z.cmd.Process.Pid)
	if err := z.eventLog.request(ctx, http.MethodPost, "/control/rules/"+z.id+"/release", map[string]any{"action": "go"}); err != nil {
		return err
	}
	db, err := z.OpenStore()
	if err != nil {
		return err
	}
	stored, err := db.Executions().Load(ctx, z.task)
	if err != nil {
		return err
	}
	e := stored.Execution
	m, err := e.Task(e.Run, stored.ETag).Message(message.CopyMessageID(z.task, "zombie"), time.Now())
	if err != nil {
		return err
	}
	bus, err := z.OpenBus(telemetry.Providers{})
	if err != nil {
		return err
	}
	defer command.CloseBus(ctx, bus)
	queue, err := bus.Sender(message.Tasks)
	if err != nil {
		return err
	}
	return queue.Send(ctx, m)
}

// awaitTakeover waits until another worker has finished the task.
func (z *zombie) awaitTakeover(ctx context.Context) error {
	e, err := z.eventLog.await(ctx, "another worker to finish the task", func(e event) bool {
		return e.Entity == "claims" && e.Operation == "replace" && e.Key == z.task && e.Client != z.id && e.Status == http.StatusOK && e.BodyStatus == string(z.wantStatus)
	})
	if err == nil {
		z.finishedSeq = e.Seq
		z.report.addStep("taken over and finished by "+e.Client, "Cosmos DB event %d: claim %s", e.Seq, e.BodyStatus)
	}
	return err
}

// resume unfreezes the worker, which still assumes that it holds the lease, and waits until it has settled its
// message.
func (z *zombie) resume(ctx context.Context) error {
	if err := z.cmd.Process.Signal(signalContinue); err != nil {
		return err
	}
	z.report.addStep("resumed with SIGCONT", "process %d", z.cmd.Process.Pid)
	e, err := z.eventLog.await(ctx, "the resumed worker to write its claim", func(e event) bool {
		return e.Kind == "request" && e.Entity == "claims" && e.Operation == "replace" && e.Key == z.task && e.Client == z.id && e.Seq > z.finishedSeq
	})
	if err != nil {
		return fmt.Errorf("%w; its log:\n%s", err, z.workerLog())
	}
	rejected := e.Status == http.StatusPreconditionFailed
	z.report.addStep("tried to write "+e.BodyStatus, "Cosmos DB event %d: status %d", e.Seq, e.Status)
	settled, err := z.eventLog.await(ctx, "the resumed worker to settle its message", func(e event) bool {
		return e.Kind == "settled" && e.Entity == message.Tasks && e.Client == z.id && strings.HasPrefix(e.Key, z.task)
	})
	if err != nil {
		return fmt.Errorf("%w; its log:\n%s", err, z.workerLog())
	}
	logged := slices.ContainsFunc(strings.Split(z.workerLog(), "\n"), func(line string) bool {
		return strings.Contains(line, `"fenced"`) && strings.Contains(line, z.task)
	})
	z.report.Fenced = rejected && logged
	z.report.addStep("fenced", "reported in the worker's log: %v", logged)
	z.report.addStep("settled according to the stored claim", "Service Bus event %d: %s", settled.Seq, settled.Disposition)
	return nil
}

// countEffects counts the downstream's effects once the execution has finished.
func (z *zombie) countEffects(ctx context.Context) error {
	if _, err := z.eventLog.await(ctx, "the execution to finish", func(e event) bool {
		return e.Entity == "executions" && e.Operation == "patch" && e.Key == z.task && e.Status == http.StatusOK
	}); err != nil {
		return err
	}
	db, err := z.OpenStore()
	if err != nil {
		return err
	}
	stored, err := db.Claims().Record(z.task).Read(ctx)
	if err != nil {
		return err
	}
	if err := z.eventLog.readMore(ctx, 0); err != nil {
		return err
	}
	for _, e := range z.eventLog.seen {
		if e.Kind == "effect" && strings.Contains(e.Traceparent, z.trace) {
			z.report.Effects++
		}
	}
	z.report.Claim, z.report.Reason = string(stored.Claim.Status), cmp.Or(stored.Claim.Failure, &journal.Failure{}).Reason
	z.report.addStep("final state", "claim %s, fence %d, %d effects at the downstream", strings.TrimSpace(z.report.Claim+" "+z.report.Reason), stored.Claim.Fence, z.report.Effects)
	if z.report.Claim == string(claim.StatusFailed) && z.report.Reason != message.OutcomeUnknown {
		return errors.New("the claim failed for an unexpected reason: " + z.report.Reason)
	}
	return nil
}
