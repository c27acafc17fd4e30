package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// releasedChart is the commit of 0.8.0. One release of the chart starts from its version.
const releasedChart = "ec7679ab"

// The cluster runs overlays/emulator and two releases of the chart: "letters" has YAML handlers that must not be
// called twice, and "shop" is a Go worker that also serves HTTP.
const (
	lettersPods  = "app.kubernetes.io/instance=letters"
	shopPods     = "app.kubernetes.io/instance=shop"
	brokenPods   = "app.kubernetes.io/instance=broken"
	workerPods   = "app.kubernetes.io/name=worker"
	emulatorPods = "app.kubernetes.io/name=emulator"
	servicePods  = "app.kubernetes.io/name in (worker, orchestrator, projector)"
	allWorkPods  = "app.kubernetes.io/name in (worker, orchestrator, projector, oneeffect-worker)"

	badHandlers = "--set=handlers=- misspelt: true"
)

// waitAndRollBack has the flags of the command in docs/reference/deployment-options.md.
var waitAndRollBack = []string{"--wait", "--rollback-on-failure", "--timeout=" + patience.String()}

func (t *trial) stages() []stage {
	return []stage{
		{"node", t.startNode, true},
		{"images", t.buildImages, true},
		{"install", t.install(), true},
		{"upgrade under load", t.underLoad(t.upgrade()), false},
		{"bad upgrade", t.underLoad(inOrder(t.breakWorkers(), t.replaceOldPods())), false},
		{"rollback", t.underLoad(t.rollBack()), false},
		{"drain", t.underLoad(t.drain), false},
		{"forced deletion", t.deleteDuringCalls, false},
		{"emulator restart", t.restartEmulator, false},
	}
}

func (t *trial) install() action {
	const released = scratch + "/released"
	return inOrder(
		t.applyOverlay(),
		// A drain leaves no gap only if a Service has a second pod.
		execute("kubectl", "scale", "deployment/projector", "--replicas=2"),
		t.prepareEmulator(),
		execute("git", "-C", t.root, "archive", "--output", released+".tar", "--prefix=released/", releasedChart, "infra/chart", "infra/collector"),
		execute("tar", "-x", "-f", released+".tar", "-C", scratch),
		together(
			t.release("letters", released+"/infra/chart", "letters.yaml", waitAndRollBack...),
			t.release("shop", t.chart, "shop.yaml", waitAndRollBack...),
			t.awaitHealthy(servicePods, 4),
		),
		forwardOrchestrator,
		t.underLoad(t.awaitHealthy(allWorkPods, 8)),
	)
}

func (t *trial) upgrade() action {
	return t.replacing(allWorkPods, together(
		t.release("letters", t.chart, "letters.yaml", append(waitAndRollBack, "--set=podLabels.revision=2")...),
		t.release("shop", t.chart, "shop.yaml", append(waitAndRollBack, "--set=podLabels.revision=2")...),
		inOrder(execute("kubectl", "rollout", "restart", "deployment", "worker", "orchestrator", "projector"), t.awaitHealthy(servicePods, 4)),
	))
}

// breakWorkers starts upgrades whose pods crash, and leaves them unfinished.
func (t *trial) breakWorkers() action {
	return together(
		inOrder(t.release("letters", t.chart, "letters.yaml", badHandlers), t.awaitPods(lettersPods, 1, "crashing", livePod.crashing)),
		inOrder(execute("kubectl", "set", "env", "deployment/worker", "ONEEFFECT_WORKER_HANDLERS=/missing.yaml"), t.awaitPods(workerPods, 1, "crashing", livePod.crashing)),
	)
}

// replaceOldPods deletes the pods of the good release, as a node upgrade would. Their replacements must work.
func (t *trial) replaceOldPods() action {
	return together(
		inOrder(t.deleteReadyPods(lettersPods), t.awaitPods(lettersPods, 2, "ready", livePod.ready)),
		inOrder(t.deleteReadyPods(workerPods), t.awaitPods(workerPods, 1, "ready", livePod.ready)),
	)
}

// rollBack undoes the bad upgrades by hand. It then tries one again with the documented command, which must undo it by itself.
func (t *trial) rollBack() action {
	return inOrder(
		execute("helm", "rollback", "letters", "--wait", "--timeout="+patience.String()),
		execute("kubectl", "rollout", "undo", "deployment/worker"),
		t.awaitHealthy(allWorkPods, 8),
		together(
			t.awaitPods(lettersPods, 3, "created", livePod.unfinished),
			func(ctx context.Context) error {
				if t.release("letters", t.chart, "letters.yaml", append(waitAndRollBack, badHandlers, "--timeout=20s")...)(ctx) == nil {
					return errors.New("helm upgrade succeeded with handlers that crash the worker")
				}
				return nil
			},
		),
		t.awaitHealthy(allWorkPods, 8),
	)
}

// drain drains the node while all pods of a third release crash. Once a replacement waits for a node, the node is
// uncordoned to stand in for a second one. The emulators stay, because they stand in for Azure.
func (t *trial) drain(ctx context.Context) error {
	err := inOrder(
		t.release("broken", t.chart, "letters.yaml", badHandlers),
		t.awaitPods(brokenPods, 2, "crashing", livePod.crashing),
		t.replacing(allWorkPods, together(
			execute("kubectl", "drain", nodeName, "--pod-selector", allWorkPods, "--delete-emptydir-data", "--timeout="+patience.String()),
			inOrder(t.awaitPods(allWorkPods, 1, "waiting for a node", livePod.unscheduled), execute("kubectl", "uncordon", nodeName)),
		)),
	)(ctx)
	return errors.Join(err, inOrder(execute("helm", "uninstall", "broken"), t.awaitHealthy(allWorkPods, 8))(ctx))
}

// deleteDuringCalls deletes the chart's pods by force while the downstream withholds its responses to two calls that
// have had their effects. The customer must be completed with the same key, and the letter dead-lettered.
func (t *trial) deleteDuringCalls(ctx context.Context) error {
	hold := func(name string) action {
		return t.emulator.rules("POST", "", fmt.Sprintf(`{"name":%q,"match":{"service":"downstream","entity":"/%[1]s"},"when":"after","do":"hold","times":1}`, name))
	}
	reached := func(name string) action { return until(t.emulator.rules("GET", "/"+name+"?for=reached&wait=10s", "")) }
	if err := inOrder(t.countEffects, hold("letters"), hold("customers"))(ctx); err != nil {
		return err
	}
	t.sent.deadLetters++
	return inOrder(
		together(
			inOrder(t.send("letters", &t.sent.letters, 1, 1), reached("letters"), t.deleteReadyPods(lettersPods, "--force", "--grace-period=0")),
			inOrder(t.send("customers", &t.sent.customers, 1, 1), reached("customers"), t.deleteReadyPods(shopPods, "--force", "--grace-period=0")),
		),
		t.awaitHealthy(allWorkPods, 8),
		t.countEffects,
	)(ctx)
}

// restartEmulator follows infra/k8s/README.md after the emulators have lost their data.
func (t *trial) restartEmulator(ctx context.Context) error {
	t.sent = tally{}
	return inOrder(
		t.deleteReadyPods(emulatorPods),
		execute("kubectl", "delete", "job", "setup"),
		t.applyOverlay(),
		t.prepareEmulator(),
		t.underLoad(t.awaitHealthy(allWorkPods, 8)),
	)(ctx)
}

func (t *trial) applyOverlay() action {
	return execute("kubectl", "apply", "--kustomize", filepath.Join(t.root, "infra/k8s/overlays/emulator"))
}

// prepareEmulator waits for the database, and adds the chart's queues. It slows the downstream, so that calls are
// running whenever a pod stops.
func (t *trial) prepareEmulator() action {
	return inOrder(
		execute("kubectl", "wait", "job/setup", "--for=condition=Complete", "--timeout="+patience.String()),
		func(ctx context.Context) error { return t.emulator.connect(ctx, &t.cluster) },
		t.emulator.createQueue("letters"),
		t.emulator.createQueue("customers"),
		t.emulator.rules("POST", "", `{"match":{"service":"downstream"},"do":"delay","delay":"1s"}`),
	)
}

// release installs or upgrades a release with a values file of testdata/k8s.
func (t *trial) release(name, chart, values string, flags ...string) action {
	return execute("helm", slices.Concat([]string{"upgrade", "--install", name, chart, "--values", t.testdata("emulator.yaml"), "--values", t.testdata(values)}, flags)...)
}

func (t *trial) testdata(name string) string {
	return filepath.Join(t.root, "infra/check/testdata/k8s", name)
}
