// A program with the client that oapi-codegen makes.
package main

import (
	"context"
	"log"
	"os"
	"strings"
)

func main() {
	c, err := NewClientWithResponses(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	for name, value := range map[string]string{"text": "some text", "bytes": "\x00\xff\x80\n", "empty": ""} {
		key := "oapi" + name
		if _, err := c.PutValueWithBodyWithResponse(context.Background(), &PutValueParams{Key: key}, "application/octet-stream", strings.NewReader(value)); err != nil {
			log.Fatal(err)
		}
		got, err := c.GetValueWithResponse(context.Background(), &GetValueParams{Key: key})
		if err != nil || string(got.Body) != value {
			log.Fatalf("%s comes back as %q, %v", name, got.Body, err)
		}
	}
	lock, err := c.AcquireLockByKeyWithResponse(context.Background(), &AcquireLockByKeyParams{Key: "9/leader"})
	if err != nil || lock.JSON200 == nil {
		log.Fatalf("acquire: %v, %v", lock, err)
	}
	if token, isWide := any(lock.JSON200.Token).(int64); !isWide || token < 1<<32 {
		log.Fatalf("got the fencing token %T(%[1]v), want a large int64", lock.JSON200.Token)
	}
	reply, err := c.RunCommandWithResponse(context.Background(), "9", nil, []any{"EXISTS", "leader"})
	if err != nil || reply.JSON200 == nil || reply.JSON200.Result != 1.0 {
		log.Fatalf("EXISTS: %v, %v", reply, err)
	}
}
