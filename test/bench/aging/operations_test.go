package aging

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/cosmos"
	"oneeffect/internal/core/claim"
)

func TestOperations(t *testing.T) {
	one := func(int) int { return 1 }
	run(t, "",
		operatedPart("markers", one, measureMarkers), operatedPart("deployment", one, measureDeployment), operatedPart("previous", one, measurePrevious),
		operatedPart("sources", func(scale int) int { return 3 * scale }, measureSources),
		operatedPart("waiter", one, measureWaiter), operatedPart("stuck", one, measureStuckLines), operatedPart("replay", one, measureReplay))
}

func measureMarkers(s *operatedSite, scale int) {
	n := 1000 * scale
	s.size = fmt.Sprint(n, " markers")
	stop := s.start("q0", 0)
	s.send("q0", "old", n, func(int) (string, job) { return "call", job{} })
	time.Sleep(time.Minute)
	stop()
	time.Sleep(claim.DefaultKeep + time.Hour)
	s.start("q0", 0)
	time.Sleep(10 * time.Minute)

	server := s.newWorker("operator", "q0")
	disconnect, err := server.Connect()
	s.Must(err)
	defer func() { s.Must(disconnect(s.Context())) }()
	get := func(key string) {
		if info, err := server.Get(s.Context(), oneeffect.Ref{Key: key, MessageType: "call"}); !info.Expired || err != nil {
			s.t.Errorf("%s is no marker: %+v, %v", key, info, err)
		}
	}
	get("old0") // opens the connection
	s.measure("Worker.Get", &s.operator, func() { get("old1") })
	s.measure("Worker.Start", &s.operator, func() {
		_, err := server.Start(s.Context(), oneeffect.Start{Type: "call", Key: "old2", Payload: job{}})
		s.Must(err)
	})
	s.taskctl("get", "get old3 --queue q0", "COMPLETED")
	s.taskctl("start", `start old4 call {"Account":"","Do":""} --queue q0`, "already started")
	s.page("task", "/find?key=old5", "COMPLETED")

	var keys []byte
	for i := range n {
		keys = fmt.Appendln(keys, fmt.Sprint("done", i))
	}
	file := filepath.Join(s.t.TempDir(), "keys")
	s.Must(os.WriteFile(file, keys, 0o600))
	s.taskctl("mark-done of as many", "mark-done --queue q0 --message-type call --reason r --file "+file, fmt.Sprint(n))
	if s.effects.Load() != int64(n) {
		s.t.Errorf("got %d effects, want %d", s.effects.Load(), n)
	}
}

func measureDeployment(s *operatedSite, scale int) {
	types, n := 30*scale, 500*scale
	s.size = fmt.Sprintf("%d types, %d waits", types, n)
	stop := s.start("q0", types)
	s.send("q0", "wait", n, func(i int) (string, job) { return fmt.Sprint("q0.", i%types), job{Do: "approve"} })
	time.Sleep(time.Minute)
	stop()
	s.measure("a worker's start", &s.workers, func() { stop = s.start("q0", types, oneeffect.WithVersion("2"), oneeffect.Previous()) })
	time.Sleep(20 * time.Minute)
	s.taskctl("doctor", "doctor --queue q0", "keep it")
	s.taskctl("list of waits", "list --queue q0 --signal approve", "q0.1")
	s.page("list of waits", "/sources/tasks?source=q0&signal=approve", "wait4")
	s.page("overview", "/sources/overview?source=q0", "approve")
	s.taskctl("accept --same-keys", "accept --queue q0 --key .messageId|tostring --same-keys --reason r", "accepted")
	stop()
	s.Must(s.Restore(s.Cosmos.Backup(), cosmos.Options{}))
	s.taskctl("accept --restored", "accept --queue q0 --restored --reason r", fmt.Sprint(n))
}

// measurePrevious has a new worker finish workflows whose sleep has ended.
func measurePrevious(s *operatedSite, scale int) {
	n := 200 * scale
	s.size = fmt.Sprint(n, " workflows")
	finish := func(name string, versions ...oneeffect.Option) {
		stop, want := s.start("q0", 1), s.effects.Load()+int64(n)
		s.send("q0", name, n, func(int) (string, job) { return "q0.0", job{Do: "10m"} })
		time.Sleep(time.Minute)
		stop()
		time.Sleep(10 * time.Minute)
		s.measure("finish with the "+name+" handler", &s.workers, func() {
			stop = s.start("q0", 1, versions...)
			s.await(10*time.Millisecond, func() bool { return s.effects.Load() == want })
		})
		stop()
	}
	finish("same")
	finish("previous", oneeffect.WithVersion("2"), oneeffect.Previous())
}

// measureSources gives each source ten types and 300 workflows, of which half sleep and half wait for a signal.
func measureSources(s *operatedSite, scale int) {
	s.size = fmt.Sprint(3*scale, " sources")
	for i := range 3 * scale {
		queue := fmt.Sprint("q", i)
		s.start(queue, 10)
		s.send(queue, "wait", 300, func(i int) (string, job) {
			return fmt.Sprint(queue, ".", i/30), job{Do: []string{"approve", "72h"}[i%2]}
		})
	}
	time.Sleep(15 * time.Minute)
	s.view("/sources", func(v *viewer) {
		v.reloadWhile("first page, all counts", func() bool { return v.shows(">counting<") })
	})
	s.view("/sources", func(v *viewer) {
		v.reloadWhile("first page, all verdicts", func() bool { return v.shows("state unknown") })
		end := time.Now().Add(2 * time.Minute)
		v.reloadWhile("first page, two more minutes", func() bool { return time.Now().Before(end) })
	})
	s.page("one overview", "/sources/overview?source=q0", "approve")
	s.taskctl("doctor", "doctor", "q2")
}

// stall sends tasks to some ordered keys, whose first tasks retry after an hour.
func (s *operatedSite) stall(keys, each int) {
	s.start("q0", 0)
	s.send("q0", "head", keys, func(i int) (string, job) { return "change", job{fmt.Sprint(i), "stall"} })
	s.send("q0", "waiter", keys*each, func(i int) (string, job) { return "change", job{Account: fmt.Sprint(i % keys)} })
	time.Sleep(15 * time.Minute) // a stuck line needs a person after twelve
}

func measureWaiter(s *operatedSite, scale int) {
	n := 100 * scale
	s.size = fmt.Sprint("a line of ", n)
	s.stall(1, n)
	last := fmt.Sprint("waiter", n-1)
	s.taskctl("get of the last", "get --queue q0 "+last, "head0")
	s.page("page of the last", "/find?key="+last, "head0")
}

func measureStuckLines(s *operatedSite, scale int) {
	s.size = fmt.Sprint(30*scale, " stuck lines")
	s.stall(30*scale, 3)
	s.taskctl("doctor", "doctor --queue q0", "has not moved")
	s.page("overview", "/sources/overview?source=q0", "has not moved")
}

func measureReplay(s *operatedSite, scale int) {
	n := 200 * scale
	s.size = fmt.Sprint(n, " ordered dead letters")
	stop := s.start("q0", 0)
	s.send("q0", "letter", n, func(i int) (string, job) { return "change", job{fmt.Sprint(i / 4), "reject"} })
	time.Sleep(5 * time.Minute)
	stop()
	s.taskctl("replay", "dead-letters replay --queue q0 --all --out-of-order --reason r", fmt.Sprint(n))
}
