package compat

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/measure"
)

// jobSystem returns a system with the queue "jobs", and a database that the release has created.
func jobSystem(t *testing.T, release version) *system {
	s := newSystem(t)
	s.startEmulator(current, "-config="+tempFile(t, "config.json", queues))
	s.taskctl(release, "setup")
	return s
}

var jobFlags = []string{"-queue=jobs", "-format=json", "-key=.body.name"}

// startJobs starts a worker with the YAML handlers on the queue "jobs".
func (s *system) startJobs(v version) *measure.Server {
	s.t.Helper()
	return s.startProgram(v.bin("worker"), "PATCH=", jobFlags...)
}

// storedJob has some fields of a claim's stored form.
type storedJob struct {
	Status  string
	Waiting struct{ Reason string }
}

// job reads the claim of "type/name".
func (s *system) job(job string) (stored storedJob, err error) {
	subject, name, _ := strings.Cut(job, "/")
	id := decoder.ClaimID("jobs", subject, name)
	key, err := azcosmos.NewKeyCredential(cosmos.EmulatorKey)
	must(s.t, err)
	client, err := azcosmos.NewClientWithKey("http://"+s.emulator.Cosmos, key, nil)
	must(s.t, err)
	claims, err := client.NewContainer("oneeffect", "claims")
	must(s.t, err)
	response, err := claims.ReadItem(s.t.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
	if err != nil {
		return stored, err
	}
	return stored, json.Unmarshal(response.Value, &stored)
}

func (s *system) awaitJob(job string, reached func(storedJob) bool) (stored storedJob) {
	s.t.Helper()
	s.eventually(func() (_ bool, state string) {
		var err error
		stored, err = s.job(job)
		return err == nil && reached(stored), fmt.Sprintf("the claim of %s is %+v: %v", job, stored, err)
	})
	return stored
}

func (s *system) awaitJobs(status string, jobs ...string) {
	s.t.Helper()
	for _, job := range jobs {
		s.awaitJob(job, func(c storedJob) bool { return c.Status == status })
	}
}

// awaitLetter returns the first dead letter of a job.
func (s *system) awaitLetter(name string) (letter *azservicebus.ReceivedMessage) {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		for _, letter = range s.peek("jobs", true) {
			if strings.Contains(string(letter.Body), `"name":"`+name+`"`) {
				return true, ""
			}
		}
		return false, name + " has no dead letter"
	})
	return letter
}

// resubmit sends a dead letter's properties with each of the bodies, as the Azure portal does.
func (s *system) resubmit(letter *azservicebus.ReceivedMessage, bodies ...string) {
	s.t.Helper()
	s.withBus(func(client *azservicebus.Client) {
		sender, err := client.NewSender("jobs", nil)
		must(s.t, err)
		for _, body := range bodies {
			m := &azservicebus.Message{Subject: letter.Subject, ApplicationProperties: letter.ApplicationProperties, Body: []byte(body)}
			must(s.t, sender.SendMessage(s.t.Context(), m, nil))
		}
	})
}
