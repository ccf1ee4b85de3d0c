package command

import (
	"bytes"
	"errors"
	"slices"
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

// pfAdd executes PFADD key [element ...].
func pfAdd(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	switch updated, err := hyperloglog.Add(sketchIn(entry), args[2:]); {
	case err != nil:
		return sketchError(err)
	case updated != nil:
		return entry.update(updated, number(1))
	case !entry.Exists:
		return entry.update(emptySketch, number(1))
	}
	return number(0)
}

// countSketch is pfCount for one key. Unlike Redis, it caches the count in the entry instead of the value, so that it
// stays a read.
func countSketch(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	if entry.sketchCount == 0 {
		sketch, err := hyperloglog.Decode(sketchIn(entry))
		if err != nil {
			return sketchError(err)
		}
		entry.sketchCount = sketch.Count()
	}
	return resp.Number(entry.sketchCount)
}

// mergeSketches merges the first count keys into merged. It returns an error reply if one is not a valid sketch.
func mergeSketches(tx Tx, count int, merged *hyperloglog.Sketch) resp.Reply {
	for _, value := range readStrings(tx, 0, count) {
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
	return resp.Reply{}
}

// pfCount executes PFCOUNT key [key ...].
func pfCount(tx Tx, args [][]byte) resp.Reply {
	if len(args) == 2 {
		return tx.Apply(0, onString(countSketch), nil)
	}
	merged := new(hyperloglog.Sketch)
	if problem := mergeSketches(tx, len(args)-1, merged); problem.Kind == resp.Error {
		return problem
	}
	return resp.Number(merged.Count())
}

// pfMerge executes PFMERGE destination [source ...]. The destination is read with the sources, because Redis reports
// an invalid destination first.
func pfMerge(tx Tx, args [][]byte) resp.Reply {
	sources := new(hyperloglog.Sketch)
	if slices.ContainsFunc(args[2:], func(key []byte) bool { return !bytes.Equal(key, args[1]) }) {
		if problem := mergeSketches(tx, len(args)-1, sources); problem.Kind == resp.Error {
			return problem
		}
	}
	return tx.Apply(resultKey, onString(func(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
		sketch, err := hyperloglog.Decode(sketchIn(entry))
		if err != nil {
			return sketchError(err)
		}
		sketch.Merge(sources)
		return entry.update(sketch.Encode(), resp.OK)
	}), nil)
}
