package cli

import (
	"slices"
	"testing"

	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

func TestSource_IsNamedByAVariable(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	queue := append(slices.Clip(s.env), "ONEEFFECT_TASKCTL_QUEUE=shop")
	runCases(t, queue, []commandCase{
		{"dead-letters list", command.ExitOK, "rejected & ship"},
		{"get rejected", command.ExitOK, "FAILED | --queue shop"},
		{"list --status all", command.ExitOK, "rejected"},
		{"get rejected --queue=other", command.ExitFailed, `consumer & "other"`},
		{"pause ship --reason=r", command.ExitOK, "ship"},
	})
	runCases(t, append(slices.Clip(s.env), "ONEEFFECT_TASKCTL_TOPIC=sales", "ONEEFFECT_TASKCTL_SUBSCRIPTION=billing"), []commandCase{
		{"get rejected", command.ExitFailed, "sales & billing"},
		{"get rejected --queue=shop", command.ExitOK, "FAILED"},
	})
	runCases(t, append(queue, "ONEEFFECT_TASKCTL_TOPIC=sales"), []commandCase{{"get rejected", command.ExitUsage, "--topic"}})
}

func TestSource_IsNotAnOrchestratorWithoutWorkers(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	_, env := startOrchestrator(t, "failed", message.DownstreamRejected)
	s.env = append(s.env, env...)
	for _, line := range []string{"dead-letters list", "list", "get failed", "cancel failed", "dead-letters replay failed --reason=r", "erase failed --reason=r"} {
		s.expect(t, line, command.ExitUsage, "--queue shop & --queue tasks")
	}
	s.expect(t, "get failed --queue=tasks", command.ExitOK, "FAILED | taskctl dead-letters replay failed --queue tasks")
	s.expect(t, "submit letter.print {}", command.ExitOK, "RUNNING")
	s.registerTaskWorker()
	s.expect(t, "dead-letters list", command.ExitOK, "failed")
}
