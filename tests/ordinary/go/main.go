// This program uses our Go library. ../README.md describes its arguments, input and output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

func runJob(ctx context.Context, message *holdfast.Message) error {
	words := strings.SplitN(string(message.Body), " ", 3)
	duration, err := time.ParseDuration(words[1] + "s")
	check(err)
	fmt.Println("started", words[0])
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(duration):
		fmt.Println("finished", words[0])
		return nil
	}
}

func onEvent(event holdfast.Event) {
	if event.Type != holdfast.Connected {
		fmt.Println(event.Type, event.Err)
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := holdfast.Connect(ctx, holdfast.Options{Listener: onEvent})
	check(err)
	defer client.Close()
	jobs, err := client.DeclareQueue(ctx, os.Getenv("QUEUE"), nil)
	check(err)
	fmt.Println("ready")

	if os.Args[1] == "work" {
		concurrency, _ := strconv.Atoi(os.Getenv("PREFETCH"))
		check(jobs.Consume(ctx, runJob, holdfast.ConsumeOptions{Concurrency: concurrency}))
		return
	}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 2<<20)
	for lines.Scan() {
		id, _, _ := strings.Cut(lines.Text(), " ")
		result := jobs.PublishAsync(ctx, lines.Bytes(), holdfast.PublishOptions{})
		go func() {
			check((<-result).Err)
			fmt.Println("sent", id)
		}()
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
