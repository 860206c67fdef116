// Receives requests like the receivers in the guide, with the Go library of Standard Webhooks.
// The argument is the address to listen on.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func main() {
	secrets, err := os.ReadFile("hook.key")
	if err != nil {
		log.Fatal(err)
	}
	webhook, err := webhooks.NewWebhook(strings.Fields(string(secrets))[0])
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("POST /", func(response http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil || webhook.Verify(body, request.Header) != nil {
			response.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Printf("got %s\n", body)
		response.WriteHeader(http.StatusNoContent)
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
