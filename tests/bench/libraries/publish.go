// The Go publisher of libraries.mjs, which describes the arguments and the output.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"holdfast.example/holdfast"
)

// A submitter starts a publish, and returns a function that waits for its result. Both libraries block in the submitter
// while too many publishes are pending.
type submitter func() (wait func() error)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func openHoldfast(url, name string, inFlight int, body []byte) submitter {
	ctx := context.Background()
	queue := must(holdfast.Connect(ctx, holdfast.Options{URLs: []string{url}, MaxPending: inFlight})).Queue(name)
	return func() func() error {
		result := queue.PublishAsync(ctx, body, holdfast.PublishOptions{})
		return func() error { return (<-result).Err }
	}
}

func openNats(url, name string, inFlight int, body []byte) submitter {
	conn := must(nats.Connect("tls://"+url, nats.RootCAs(os.Getenv("HOLDFAST_CA"))))
	stream := must(jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(inFlight)))
	stallWait := jetstream.WithStallWait(time.Minute)
	return func() func() error {
		future := must(stream.PublishAsync(name, body, stallWait))
		return func() error {
			select {
			case <-future.Ok():
				return nil
			case err := <-future.Err():
				return err
			}
		}
	}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func runPhase(submit submitter, inFlight int, duration float64) {
	began, cpuBefore, confirmed := time.Now(), cpuSeconds(), 0
	waits := make(chan func() error, 2*inFlight)
	go func() {
		defer close(waits)
		for time.Since(began).Seconds() < duration {
			waits <- submit()
		}
	}()
	for wait := range waits {
		confirmed += must(1, wait())
	}
	fmt.Printf("{\"confirmed\":%d,\"seconds\":%f,\"cpu\":%f}\n", confirmed, time.Since(began).Seconds(), cpuSeconds()-cpuBefore)
}

func main() {
	open := map[string]func(string, string, int, []byte) submitter{"holdfast": openHoldfast, "nats": openNats}[os.Args[1]]
	inFlight, body := must(strconv.Atoi(os.Args[4])), make([]byte, must(strconv.Atoi(os.Args[5])))
	must(rand.Read(body))
	submit := open(os.Args[2], os.Args[3], inFlight, body)
	for _, duration := range os.Args[6:] {
		runPhase(submit, inFlight, must(strconv.ParseFloat(duration, 64)))
	}
}
