package redis

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// warnInterval is the minimum time between two warnings for the same command and feature.
	warnInterval = time.Minute
	// rejectionWindow is how long a rejection counts as recent.
	rejectionWindow = time.Hour
	// maxReported is how many kinds of rejection a node reports.
	maxReported = 10
)

// RejectionLog logs and counts the commands that fail because snakes differs from Redis. Many
// applications swallow such errors. It is safe for concurrent use.
type RejectionLog struct {
	Log hclog.Logger

	mu sync.Mutex // guards entries
	// entries is bounded, because only known command names and features are recorded.
	entries map[rejectionKind]*rejection
}

type rejectionKind struct {
	command string
	feature resp.Feature
}

type rejection struct {
	client.RedisRejection
	warned time.Time
}

// record notes the reply to the named command if a missing feature has affected it.
func (l *RejectionLog) record(name string, reply resp.Reply, from *command.Client, now time.Time) {
	feature := command.MissingFeature(reply)
	if feature == 0 || name == "" {
		return
	}
	detail := "" // other errors may contain a key
	if feature == resp.LargeTransactions {
		_, detail, _ = strings.Cut(string(reply.Text), " ")
	}
	if count, shouldWarn := l.add(rejectionKind{name, feature}, from.Addr, detail, now); shouldWarn {
		fields := []any{
			"command", name, "code", command.CodeOf(feature), "count", count,
			"client", from.Addr, "client_name", from.Name, "library", from.Library, "db", from.Database,
			"feature", feature.String(),
		}
		if detail != "" {
			fields = append(fields, "error", detail)
		}
		l.Log.Warn("redis command rejected", requestlog.AppendTokenName(fields, from.Grant)...)
	}
}

// add counts a rejection, and reports whether a warning is due.
func (l *RejectionLog) add(kind rejectionKind, address, detail string, now time.Time) (count uint64, shouldWarn bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.entries[kind]
	if r == nil || now.Sub(r.Last) > rejectionWindow {
		r = &rejection{RedisRejection: client.RedisRejection{
			Command: kind.command, Code: command.CodeOf(kind.feature), Feature: kind.feature.String(),
		}}
		if l.entries == nil {
			l.entries = make(map[rejectionKind]*rejection)
		}
		l.entries[kind] = r
	}
	r.Count++
	r.Client = address
	r.Detail = detail
	r.Last = now
	if shouldWarn = now.Sub(r.warned) >= warnInterval; shouldWarn {
		r.warned = now
	}
	return r.Count, shouldWarn
}

// recent returns the recent rejections, newest first.
func (l *RejectionLog) recent(now time.Time) (recent []client.RedisRejection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.entries {
		if now.Sub(r.Last) <= rejectionWindow {
			recent = append(recent, r.RedisRejection)
		}
	}
	slices.SortFunc(recent, func(a, b client.RedisRejection) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Command, b.Command))
	})
	return recent[:min(len(recent), maxReported)]
}

// Recent returns the commands that were rejected in the last hour because snakes does not support
// them or they exceed its limits, newest first.
func (l *RejectionLog) Recent() []client.RedisRejection { return l.recent(time.Now()) }
