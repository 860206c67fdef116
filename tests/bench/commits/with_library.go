// Prints the milliseconds of one operation for the Go library. `run` starts it.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"holdfast.example/holdfast"
)

const rounds = 11

func errorOf[T any](_ T, err error) error { return err }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func measure(name string, operation func(job string) error) {
	var times []time.Duration
	for i := 0; i < rounds; i++ {
		began := time.Now()
		must(0, operation(fmt.Sprint(i)))
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	fmt.Printf("Go: %s\t%f\n", name, 1000*times[rounds/2].Seconds())
}

func main() {
	ctx, name := context.Background(), fmt.Sprint("q", time.Now().UnixNano())
	client := must(holdfast.Connect(ctx, holdfast.Options{}))
	defer client.Close()
	queue := must(client.DeclareQueue(ctx, name, nil))
	publish := func(job string) error {
		return errorOf(queue.Publish(ctx, []byte("x"), holdfast.PublishOptions{JobID: job}))
	}
	measure("declare a queue that exists", func(string) error { return errorOf(client.DeclareQueue(ctx, name, nil)) })
	measure("publish", publish)
	measure("look up a job", func(job string) error { return errorOf(queue.GetJob(ctx, job)) })
	measure("reschedule a job", func(job string) error { return queue.RescheduleJobAfter(ctx, job, time.Minute) })
	measure("cancel a job", func(job string) error { return queue.CancelJob(ctx, job) })
	for i := 0; i < rounds; i++ {
		must(0, publish(""))
	}
	handled := make(chan error, rounds)
	handle := func(context.Context, *holdfast.Message) error {
		handled <- nil
		return nil
	}
	go func() { handled <- queue.Consume(ctx, handle, holdfast.ConsumeOptions{}) }()
	measure("consume and ack", func(string) error { return <-handled })
}
