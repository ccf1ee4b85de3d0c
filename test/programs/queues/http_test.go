//go:build system && linux

package queues

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

// httpQueue is the worker from http-commands.md, in the database without redelivery.
var httpQueue = library{name: "BLMOVE over HTTP", kinds: onlyImmediate, safe: onlyImmediate, burst: 60}

// httpClient sends commands to one node, and moves to the next node after any error.
type httpClient struct{ failures int }

func (c *httpClient) do(args ...any) (result any, err error) {
	defer func() {
		if err != nil {
			c.failures++
		}
	}()
	body, _ := json.Marshal(args) // strings and numbers
	url := fmt.Sprintf("http://%s%d:9000/-/redis/8", subnet, 1+c.failures%servers)
	request, _ := http.NewRequest(http.MethodPost, url, bytes.NewReader(body)) // the URL is valid
	request.Header.Set("Authorization", "Bearer "+adminToken)
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var reply struct{ Result, Error any }
	if err = json.NewDecoder(response.Body).Decode(&reply); response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %v", response.Status, reply.Error)
	}
	return reply.Result, err
}

func driveHTTPQueue() {
	var c httpClient
	if os.Getenv("ROLE") == "producer" {
		produce(func(id string) error {
			_, err := c.do("LPUSH", "jobs", id)
			return err
		})
		return
	}
	for {
		job, err := c.do("LINDEX", "active", -1)
		if err == nil && job == nil {
			job, err = c.do("BLMOVE", "jobs", "active", "RIGHT", "LEFT", 2)
		}
		if job != nil {
			fmt.Println("ran", job)
			_, err = c.do("LREM", "active", -1, job)
		}
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}
