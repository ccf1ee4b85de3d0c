package script

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/internal/cputime"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Config holds the limits of scripts. Zero values select the defaults.
type Config struct {
	// Time is the CPU time for compiling a script, 100 ms by default. A run may use runTimeFactor times as much.
	Time time.Duration
	// Memory is the total number of bytes that a script may allocate, 48 MiB by default.
	Memory int
	// SharedMemory is the number of bytes that all running scripts share, 128 MiB by default. One
	// script at a time may run outside it.
	SharedMemory int64
	// CacheBytes is the total size of the script caches. The default is also the maximum, 52 MiB.
	CacheBytes int64
	// Peers are the other nodes. The zero value means none.
	Peers Peers
	// Log receives the output of redis.log. The default discards it.
	Log hclog.Logger
	// OnPanic, if not nil, is called for each recovered panic.
	OnPanic func()
}

const (
	defaultTime         = 100 * time.Millisecond
	defaultMemory       = 48 << 20
	defaultSharedMemory = 128 << 20
	// maxQueueWait is how long a script waits for its turn before it is rejected.
	maxQueueWait = 5 * time.Second

	// The source text of scripts is cached separately for SCRIPT LOAD and for EVAL. Applications that
	// interpolate values into their scripts send a new script every time, and those must not evict
	// the loaded scripts.
	maxLoadedBytes    = 32 << 20
	maxEvaluatedBytes = 4 << 20
	// The scripts that only the clients of other nodes know have a cache of their own.
	maxForwardedBytes = 2 << 20
	// Compiled code is much larger than its source, and is recompiled if it has been evicted.
	maxCompiledBytes = 16 << 20
	maxCacheBytes    = maxLoadedBytes + maxEvaluatedBytes + maxCompiledBytes
)

// Engine caches and runs scripts. It is safe for concurrent use.
type Engine struct {
	config  Config
	globals *lua.Table
	// active has one slot for each script that is being compiled or run.
	active *backpressure.Limiter
	// reserved is the part of Config.SharedMemory that is in use, and overflow has the slot of the one
	// script that runs outside it. See turn.reserve.
	reserved          atomic.Int64
	overflow          *backpressure.Limiter
	loaded, evaluated cache[*script]
	forwarded         cache[*script]
	compiled          cache[*lua.Program]
	started           time.Time
	// elapsed reads the CPU time of a script. Tests replace it to observe every clock check.
	elapsed func(cputime.Stopwatch) time.Duration

	peers peerGroup
	// flushMu orders the storing of fetched scripts with flushes, and guards flushedAt.
	flushMu   sync.Mutex
	flushedAt time.Time
}

// New returns an engine with an empty script cache.
func New(config Config) *Engine {
	config.Time = cmp.Or(config.Time, defaultTime)
	config.Memory = cmp.Or(config.Memory, defaultMemory)
	config.Log = cmp.Or(config.Log, hclog.NewNullLogger())
	config.SharedMemory = cmp.Or(config.SharedMemory, defaultSharedMemory)
	cacheBytes := min(cmp.Or(config.CacheBytes, maxCacheBytes), maxCacheBytes)
	scale := func(size int64) int { return int(size * cacheBytes / maxCacheBytes) }
	return &Engine{
		overflow:  backpressure.NewLimiter(1),
		config:    config,
		peers:     peerGroup{Peers: config.Peers, slots: make(chan struct{}, maxQueries)},
		globals:   newGlobals(),
		active:    backpressure.NewRequestLimiter(int64(runtime.GOMAXPROCS(0)), 0),
		loaded:    cache[*script]{maxBytes: scale(maxLoadedBytes)},
		evaluated: cache[*script]{maxBytes: scale(maxEvaluatedBytes)},
		forwarded: cache[*script]{maxBytes: scale(maxForwardedBytes)},
		started:   time.Now(),
		compiled:  cache[*lua.Program]{maxBytes: scale(maxCompiledBytes)},
		elapsed:   cputime.Stopwatch.Elapsed,
	}
}

// find returns the script with the given SHA-1 in lower case, or nil.
func (e *Engine) find(hash string) *script {
	if s := e.loaded.get(hash); s != nil {
		return s
	}
	return e.evaluated.get(hash)
}

// register compiles source and adds it to sources. It returns a nil program and an error reply if the
// script is invalid.
func (e *Engine) register(
	ctx context.Context, source []byte, sources *cache[*script],
) (*script, *lua.Program, resp.Reply) {
	if len(source) > maxSource {
		reply := resp.Unservedf("ERR the script is %d bytes long, and the limit is %d", len(source), maxSource)
		return nil, nil, reply.Lacking(resp.LargeScripts)
	}
	hash := hashOf(source)
	s := e.find(hash)
	reply := resp.Reply{}
	if s == nil {
		if s, reply = newScript(hash, string(source)); s == nil {
			return nil, nil, reply
		}
	}
	program, reply := e.compile(ctx, s)
	if program != nil {
		sources.put(hash, s, len(s.source))
	}
	return s, program, reply
}

// compile returns the compiled code of a script, or nil and an error reply.
func (e *Engine) compile(ctx context.Context, s *script) (*lua.Program, resp.Reply) {
	program := e.compiled.get(s.hash)
	if program != nil {
		return program, resp.Reply{}
	}
	err := e.withMachine(ctx, e.config.Time, func(m *lua.Machine) (err error) {
		program, err = m.Compile(s.body)
		return err
	})
	if _, isSyntax := errors.AsType[*lua.Error](err); isSyntax {
		return nil, resp.Errorf("ERR Error compiling script (new function): %v", err)
	} else if err != nil {
		return nil, e.abortReply(s, err)
	}
	e.compiled.put(s.hash, program, program.Size()+len(s.source))
	return program, resp.Reply{}
}

// abortReply returns the reply for an error that the script did not raise itself.
func (e *Engine) abortReply(s *script, err error) resp.Reply {
	if errors.Is(err, lua.ErrInternal) {
		e.config.Log.Error("script failed", "script", s.hash, "panic", err)
		if e.config.OnPanic != nil {
			e.config.OnPanic()
		}
		return resp.Unservedf("ERR %v; see the node's log", lua.ErrInternal)
	}
	reply := resp.Unservedf("ERR %v; nothing was written", err)
	if _, isLimit := errors.AsType[*lua.LimitError](err); isLimit {
		reply.Lacks = resp.LargeScripts
	}
	return reply
}
