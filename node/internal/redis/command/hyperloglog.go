package command

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/internal/hyperloglog"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the commands for HyperLogLogs, which are strings in the format of package hyperloglog.

var (
	errNotSketch     = resp.Errorf("WRONGTYPE Key is not a valid HyperLogLog string value.")
	errCorruptSketch = resp.Errorf("INVALIDOBJ Corrupted HLL object detected")
)

// emptySketch stands for a missing key.
var emptySketch = new(hyperloglog.Sketch).Encode()

// sketchIn returns the encoded sketch of a key.
func sketchIn(entry *Entry) []byte {
	if !entry.Exists {
		return emptySketch
	}
	return entry.Value
}

// sketchError returns the reply for an error of package hyperloglog.
func sketchError(err error) resp.Reply {
	if errors.Is(err, hyperloglog.ErrCorrupt) {
		return errCorruptSketch
	}
	return errNotSketch
}

// storeSketch writes an encoded sketch and keeps the TTL. It returns success, unless the value is too large.
func storeSketch(entry *Entry, value []byte, success resp.Reply) resp.Reply {
	if problem, ok := entry.fits(int64(len(value))); !ok {
		return problem
	}
	entry.set(value, entry.ExpiresAt)
	return success
}

// pfAdd executes PFADD key [element ...].
func pfAdd(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	switch updated, err := hyperloglog.Add(sketchIn(entry), args[2:]); {
	case err != nil:
		return sketchError(err)
	case updated != nil:
		return storeSketch(entry, updated, number(1))
	case !entry.Exists:
		return storeSketch(entry, emptySketch, number(1))
	}
	return number(0)
}

// pfCount executes PFCOUNT key. Unlike Redis, it caches the count in the entry instead of the value, so that it stays
// a read.
func pfCount(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	if entry.sketchCount == 0 {
		sketch, err := hyperloglog.Decode(sketchIn(entry))
		if err != nil {
			return sketchError(err)
		}
		entry.sketchCount = sketch.Count()
	}
	return resp.Number(entry.sketchCount)
}

// planUnion returns a plan that reads each key in its own step, and passes the union of the sketches to use.
func planUnion(keys [][]byte, use func(*hyperloglog.Sketch) resp.Reply) Plan {
	return Plan{Apply: onString(get), Args: keys, Width: 1, Join: func(values []resp.Reply) resp.Reply {
		merged := new(hyperloglog.Sketch)
		for _, value := range values {
			switch value.Kind {
			case resp.Error:
				return value
			case resp.Null:
				continue
			}
			if err := merged.MergeValue(value.Text); err != nil {
				return sketchError(err)
			}
		}
		return use(merged)
	}}
}

// planPFCount plans PFCOUNT key [key ...].
func planPFCount(args [][]byte) Plan {
	if len(args) == 2 {
		return planStep(args[1], onString(pfCount))
	}
	return planUnion(args[1:], func(merged *hyperloglog.Sketch) resp.Reply { return resp.Number(merged.Count()) })
}

// planPFMerge plans PFMERGE destination [source ...]. The destination is read with the sources,
// because Redis reports an invalid destination first.
func planPFMerge(args [][]byte) Plan {
	write := func(sources *hyperloglog.Sketch) Plan {
		return planStep(args[1], onString(func(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
			sketch, err := hyperloglog.Decode(sketchIn(entry))
			if err != nil {
				return sketchError(err)
			}
			sketch.Merge(sources)
			return storeSketch(entry, sketch.Encode(), resp.OK)
		}))
	}
	if areSame(args[1:]) {
		return write(new(hyperloglog.Sketch))
	}
	return Plan{Sequence: func(r Runner) resp.Reply {
		var sources *hyperloglog.Sketch
		read := r.Run(planUnion(args[1:], func(merged *hyperloglog.Sketch) resp.Reply {
			sources = merged
			return resp.OK
		}))
		if read.Kind == resp.Error {
			return read
		}
		return r.Run(write(sources))
	}}
}
