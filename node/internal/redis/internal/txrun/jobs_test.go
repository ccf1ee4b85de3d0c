package txrun

import (
	"encoding/json/jsontext"
	"testing"
)

const (
	sidekiqJob = `{"retry":true,"queue":"default","args":[{"class":1}],"class":"Job","jid":"0a1b","created_at":1.5}`
	resqueJob  = `{"class":"Job","args":[]}`
	celeryJob  = `{"body": "W10=", "content-type": "application/json", "headers": {"task": "add"}, ` +
		`"properties": {"delivery_info": {"routing_key": "celery"}, "delivery_tag": "7c"}}`
)

func TestIsJob(t *testing.T) {
	for _, row := range []struct {
		key, element string
		want         bool
	}{
		{"0/queue:default", sidekiqJob, true},
		{"9/shop:queue:mail", sidekiqJob, true},
		{"0/myqueue:queue:mail", sidekiqJob, true},
		{"0/resque:queue:default", sidekiqJob, true},
		{"0/queue:default", `{"class":"Job","args":["\ud800"]}`, true},
		{"0/rq:queue:default", "5f0c", true},
		{"0/celery", celeryJob, true},
		{"0/any%06%163", celeryJob, true},

		{"0/resque:queue:default", resqueJob, false},
		{"0/queues:default", sidekiqJob, false},
		{"0/myqueue:default", sidekiqJob, false},
		{"0/arq:queue:x", "5f0c", false},
		{"0/queue:tokens", "1", false},
		{"0/queue:tokens", "", false},
		{"0/queue:events", `{"id":1,"data":{"class":"A"}}`, false},
		{"0/queue:events", `{"class":3}`, false},
		{"0/queue:default", sidekiqJob[:len(sidekiqJob)-1], false},
		{"0/events", `{"delivery_tag":1,"properties":{}}`, false},
		{"0/events", `{"wrapped":` + celeryJob + `}`, false},
	} {
		if got := isJob(row.key, []byte(row.element)); got != row.want {
			t.Errorf("isJob(%s, %s) = %t, want %t", row.key, row.element, got, row.want)
		}
	}
}

func FuzzIsJob(f *testing.F) {
	for _, element := range []string{sidekiqJob, celeryJob, "1"} {
		f.Add([]byte(element))
	}
	f.Fuzz(func(t *testing.T, element []byte) {
		isValid := jsontext.Value(element).IsValid(jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
		if isJob("0/queue:default", element) && !isValid {
			t.Errorf("%q is not JSON, but counts as a job", element)
		}
	})
}

func TestIsWorkerKey(t *testing.T) {
	for key, want := range map[string]bool{
		"0/rq:worker:a": true, "0/rq:workers:default": true, "0/rq:scheduler-lock:default": true,
		"0/rq:clean_registries:default": true, "0/shop_kombu.binding.celery": true, "0/unacked_mutex": true,
		"0/rq:job:1": false, "0/rq:scheduled:default": false, "0/worker:1": false,
	} {
		if got := IsWorkerKey(key); got != want {
			t.Errorf("IsWorkerKey(%s) = %t, want %t", key, got, want)
		}
	}
}
