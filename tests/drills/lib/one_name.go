//go:build ignore

// This program publishes one message with the Go library, for the drill one-name.
package main

import (
	"context"
	"log"

	"holdfast.example/holdfast"
)

func main() {
	ctx := context.Background()
	client, err := holdfast.Connect(ctx, holdfast.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Queue("orders").Publish(ctx, []byte("hello"), holdfast.PublishOptions{}); err != nil {
		log.Fatal(err)
	}
}
