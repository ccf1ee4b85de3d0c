package command

import (
	"bytes"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

func del(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	existed := exists(entry, args, now)
	if entry.Exists {
		entry.remove()
	} else {
		entry.DeletedMissing = true
	}
	return existed
}

func delIfEq(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	if !bytes.Equal(entry.Value, args[2]) {
		return resp.Number(0)
	}
	return del(entry, args, now)
}

func delIfNe(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	if !entry.Exists || bytes.Equal(entry.Value, args[2]) {
		return resp.Number(0)
	}
	return del(entry, args, now)
}

// delEx executes DELEX key [IFEQ value | IFNE value].
func delEx(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	switch {
	case len(args) == 2:
		return del(entry, args, now)
	case len(args) != 4:
		return wrongArityOf(args)
	case isOption(args[2], "ifeq"):
		return onString(delIfEq)(entry, args[1:], now)
	case isOption(args[2], "ifne"):
		return onString(delIfNe)(entry, args[1:], now)
	case isOption(args[2], "ifdeq"), isOption(args[2], "ifdne"):
		return resp.Errorf("%s DELEX cannot compare digests; use IFEQ or IFNE", CodeUnsupported)
	}
	return errSyntax
}

func exists(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	return resp.OneIf(entry.Exists)
}

// rename executes RENAME source destination.
func rename(tx Tx, args [][]byte) resp.Reply {
	if found := tx.Apply(sourceKey, exists, nil); isZeroOrError(found) {
		return unlessFailed(errNoSuchKey, found)
	}
	if !bytes.Equal(args[1], args[2]) {
		tx.Rename(sourceKey, destinationKey)
	}
	return resp.OK
}

// renameNX executes RENAMENX source destination.
func renameNX(tx Tx, _ [][]byte) resp.Reply {
	if found := tx.Apply(sourceKey, exists, nil); isZeroOrError(found) {
		return unlessFailed(errNoSuchKey, found)
	}
	if tx.Apply(destinationKey, exists, nil).Integer > 0 {
		return number(0)
	}
	tx.Rename(sourceKey, destinationKey)
	return number(1)
}

func typeOf(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	if entry.Exists {
		return resp.StatusText(entry.Type.String())
	}
	return resp.StatusText("none")
}

// object executes OBJECT, which tools use to find large keys.
func object(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	subcommand := lowerName(args[1])
	switch subcommand {
	case "help":
		return Help("OBJECT", "ENCODING <key>", "FREQ <key>", "IDLETIME <key>", "REFCOUNT <key>")
	case "encoding", "freq", "idletime", "refcount":
	default:
		return UnknownSubcommand(args)
	}
	switch {
	case len(args) != 3:
		return WrongArity("object|" + subcommand)
	case !entry.Exists:
		return resp.Reply{Kind: resp.Null}
	}
	switch subcommand {
	case "encoding":
		if entry.Type == collection.String {
			return bulk(encoding(entry.Value))
		}
		c, problem := entry.decode(entry.Type)
		if c == nil {
			return problem
		}
		return bulk(c.encoding())
	case "freq":
		return resp.Errorf("ERR snakes does not track key access frequency").Lacking(resp.OtherCommand)
	case "idletime":
		return resp.Number(0)
	}
	return resp.Number(1)
}

// encoding returns the encoding that Redis would use for value.
func encoding(value []byte) string {
	const longestEmbedded = 44
	if _, ok := parseInteger(value); ok {
		return "int"
	}
	if len(value) <= longestEmbedded {
		return "embstr"
	}
	return "raw"
}

// recordOverhead is the approximate memory usage of a key, excluding its value.
const recordOverhead = 300

func memory(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	switch lowerName(args[1]) {
	case "help":
		return Help("MEMORY", "USAGE <key> [SAMPLES <count>]")
	case "usage":
	default:
		return UnknownSubcommand(args)
	}
	switch {
	case len(args) < 3:
		return WrongArity("memory|usage")
	case len(args) > 3 && (len(args) != 5 || !strings.EqualFold(string(args[3]), "samples")):
		return errSyntax
	case !entry.Exists:
		return resp.Reply{Kind: resp.Null}
	}
	size := entry.Size()
	if collection.IsPaged(entry.ContentType) {
		c, problem := entry.decode(entry.Type)
		if c == nil {
			return problem
		}
		size = c.storedBytes()
		size += size / int64(collection.PageSize(entry.Pages)) * recordOverhead
	}
	return resp.Number(recordOverhead + int64(len(args[2])) + size)
}

// Help returns the reply to the HELP subcommand of a command.
func Help(name string, subcommands ...string) resp.Reply {
	first := name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
	items := []resp.Reply{resp.StatusText(first)}
	for _, s := range append(subcommands, "HELP") {
		items = append(items, resp.StatusText(s))
	}
	return resp.List(items...)
}
