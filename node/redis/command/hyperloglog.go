package command

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/node/redis/internal/hyperloglog"
	"github.com/protocol7/snakes/node/redis/resp"
)

// This file holds the commands for HyperLogLogs, which are strings in the format of package hyperloglog.

var (
	errNotSketch     = resp.Errorf("WRONGTYPE Key is not a valid HyperLogLog string value.")
	errCorruptSketch = resp.Errorf("INVALIDOBJ Corrupted HLL object detected")
)

// decodeSketch returns the sketch in a string, or nil and an error reply. A missing key has an empty sketch.
func decodeSketch(value []byte, exists bool) (*hyperloglog.Sketch, resp.Reply) {
	if !exists {
		return new(hyperloglog.Sketch), resp.Reply{}
	}
	sketch, err := hyperloglog.Decode(value)
	switch {
	case errors.Is(err, hyperloglog.ErrCorrupt):
		return nil, errCorruptSketch
	case err != nil:
		return nil, errNotSketch
	}
	return sketch, resp.Reply{}
}

// onSketch returns the handler of a command on a HyperLogLog. The sketch is a copy, which apply may change.
func onSketch(apply func(entry *Entry, sketch *hyperloglog.Sketch, args [][]byte) resp.Reply) ApplyFunc {
	return onString(func(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
		sketch, problem := decodeSketch(entry.Value, entry.Exists)
		if sketch == nil {
			return problem
		}
		return apply(entry, sketch, args)
	})
}

// storeSketch writes a sketch and keeps the TTL. It returns success, unless the value is too large.
func storeSketch(entry *Entry, sketch *hyperloglog.Sketch, success resp.Reply) resp.Reply {
	value := sketch.Encode()
	if problem, ok := entry.fits(int64(len(value))); !ok {
		return problem
	}
	entry.set(value, entry.ExpiresAt)
	return success
}

// sketchLength is the Grows function of the commands that write a sketch. Any of them may make it dense.
func sketchLength([][]byte) int64 { return hyperloglog.MaxSize }

// pfAdd executes PFADD key [element ...].
func pfAdd(entry *Entry, sketch *hyperloglog.Sketch, args [][]byte) resp.Reply {
	changed := !entry.Exists
	for _, element := range args[2:] {
		changed = sketch.Add(element) || changed
	}
	if !changed {
		return number(0)
	}
	return storeSketch(entry, sketch, number(1))
}

// pfCount executes PFCOUNT key. Unlike Redis, it does not cache the count in the value, so that it stays a read.
func pfCount(_ *Entry, sketch *hyperloglog.Sketch, _ [][]byte) resp.Reply {
	return resp.Number(sketch.Count())
}

// planUnion returns a plan that reads each key in its own step, and passes the union of the sketches to use.
func planUnion(keys [][]byte, use func(*hyperloglog.Sketch) resp.Reply) Plan {
	return Plan{Apply: onString(get), Args: keys, Width: 1, ReadOnly: true, Join: func(values []resp.Reply) resp.Reply {
		merged := new(hyperloglog.Sketch)
		for _, value := range values {
			switch value.Kind {
			case resp.Error:
				return value
			case resp.Null:
				continue
			}
			sketch, problem := decodeSketch(value.Text, true)
			if sketch == nil {
				return problem
			}
			merged.Merge(sketch)
		}
		return use(merged)
	}}
}

// planPFCount plans PFCOUNT key [key ...].
func planPFCount(_ *Env, args [][]byte) Plan {
	if len(args) == 2 {
		return planStep(args[1], onSketch(pfCount))
	}
	return planUnion(args[1:], func(merged *hyperloglog.Sketch) resp.Reply { return resp.Number(merged.Count()) })
}

// planPFMerge plans PFMERGE destination [source ...]. It is atomic if it names only one key.
//
// The destination is read with the sources, because Redis reports an invalid destination first. The write merges
// into the value that the destination has by then, so it never discards the elements of a concurrent PFADD.
func planPFMerge(_ *Env, args [][]byte) Plan {
	write := func(sources *hyperloglog.Sketch) Plan {
		return planStep(args[1], onSketch(func(entry *Entry, sketch *hyperloglog.Sketch, _ [][]byte) resp.Reply {
			sketch.Merge(sources)
			return storeSketch(entry, sketch, resp.OK)
		}))
	}
	if AreSame(args[1:]) {
		return write(new(hyperloglog.Sketch))
	}
	return Plan{Reply: errNeedsNonAtomic, Sequence: func(r Runner) resp.Reply {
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
