package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

var picturePath = flag.String("picture", "", "run five minutes of load and save the overview to this PNG file")

// TestOverviewPicture takes docs/dashboard.png. The CRM starts to reject requests, and an operator pauses its task type.
// After make build:
//
//	go -C test/e2e test -run OverviewPicture -picture ../../docs/dashboard.png
func TestOverviewPicture(t *testing.T) {
	if *picturePath == "" {
		t.Skip("takes five minutes: pass -picture FILE")
	}
	const outageAt, pauseAt, end = 215, 265, 300 // in seconds from the start
	s := up(t)
	random := rand.New(rand.NewPCG(1, 1))
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for second := range end {
		switch second {
		case outageAt:
			s.answers("outage", "/customers", http.StatusBadRequest)
		case pauseAt:
			b := open(t, s.page+"/overview")
			b.fill(`input[name=type]`, "customer.create")
			b.fill(`input[name=reason]`, "the CRM rejects every request")
			b.follow(`form[action="/types/pause"] button`)
		}
		var items []string
		for i := range 2 + random.IntN(7) {
			taskType := "customer.create"
			if random.IntN(3) == 0 {
				taskType = "letter.print"
			}
			items = append(items, fmt.Sprintf(`{"executionId":"order-%d-%d","type":%q,"payload":{"name":"Ada"}}`, second, i, taskType))
		}
		s.ask(http.MethodPost, s.page+"/v1/batches", `{"executions":[`+strings.Join(items, ",")+`]}`)
		<-tick.C
	}

	b := open(t, s.page+"/overview?period=5m")
	b.size(1200, 800)
	b.says(".paused", "customer.create is paused")
	picture, err := b.picture()
	if err == nil {
		err = os.WriteFile(*picturePath, picture, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
