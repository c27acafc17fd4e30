package compat

import "testing"

// A replay that depends on a lookup settles the unknown outcomes that a release has left.
func TestIfNotFound_SettlesAFailureOfTheRelease(t *testing.T) {
	eachOf(t, since(sixth), testIfNotFound)
}

func testIfNotFound(t *testing.T, release version) {
	s := jobSystem(t, release)
	s.handlers += `
- type: ship
  request: { url: "${API}/ship", timeout: 10s }
  idempotency: { honoured: false }
  lookup: { url: "${API}/status/{{ .payload.name }}", found: '.body.status == "done"' }
`
	s.fail(map[string]int{"ship/lost": 503, "ship/found": 503, "status/lost": pending, "status/found": pending})
	old := s.startJobs(release)
	s.sendJobs("ship/lost", "ship/found")
	s.awaitLetter("lost")
	s.awaitLetter("found")
	s.stop(old)

	s.wantUpgrade(release)
	s.expireLocks()
	s.fail(map[string]int{"status/lost": pending})
	s.startJobs(current)
	s.taskctl(current, "dead-letters", "replay", "--all", "--if-not-found", "--queue=jobs", "--replay-settle=0s", "--reason=r")
	s.awaitJobs("COMPLETED", "ship/lost", "ship/found")
	s.wantCalls(2, "ship/lost")
	s.wantCalls(1, "ship/found")
}
