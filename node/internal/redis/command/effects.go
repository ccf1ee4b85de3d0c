package command

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Traits declares what a command does, beyond the [Flags] that COMMAND reports. Packages select behaviour by
// these, and never by the name or the documentation group of a command.
type Traits uint32

// These traits describe the effects of a command on its keys.
const (
	// Decodes marks commands that work on the members of a collection. A Type other than String implies it.
	Decodes Traits = 1 << iota
	// Removes marks commands whose only change is to take members out of a collection, or to deliver or
	// acknowledge entries of a stream. They work when space has run out.
	Removes
	// Pops marks commands that take elements from an end of a list, as a worker does to fetch a job.
	Pops
	// Pushes marks commands that add elements to a list, as a producer does to enqueue a job.
	Pushes
	// Replaces marks commands that overwrite a collection as a whole, and Clears those that count as DEL if they
	// leave no member. Both discard the elements that await redelivery.
	Replaces
	Clears
	// Deletes marks commands that delete their keys without using the values.
	Deletes
	// ReturnsValue marks writes that also count as keyspace hits or misses.
	ReturnsValue
	// ShortReply marks commands on a string that may be large, which reply only with a number. A pipeline can
	// then apply many of them to one value without reserving its size for each reply.
	ShortReply
	// MetersReply marks commands whose reply grows with the data that they read. They get an Entry.Meter.
	MetersReply
	// VisitsAllKeys marks commands that visit every key of a database, or are one step of doing so. Outside MULTI
	// and scripts they are not transactions, so that they do not delay other clients.
	VisitsAllKeys
	// PicksKey marks RANDOMKEY, which may have to visit every dead key.
	PicksKey
	// Timed marks commands that store or compare cluster times. They fail while the cluster time is unknown.
	Timed
	// Overwrites marks a write that does not use the previous value, and Takes a pop whose elements may exist only in
	// the reply. No row declares them, see Effects.
	Overwrites
	Takes

	// RunsScript marks EVAL and its variants, and ByHash those that name a cached script.
	RunsScript
	ByHash
	// LoadsScripts marks commands that run before the transaction of their block, which may need them.
	LoadsScripts

	// Waits marks commands that take as long as the client chooses, and count as a blocked client meanwhile.
	Waits
	// RunsQueue marks EXEC, whose commands are timed separately.
	RunsQueue
	// Watches marks commands whose rejection makes the next EXEC abort.
	Watches
	// Selects marks SELECT, whose rejection blocks flushes.
	Selects
	// ConfiguresClient marks CLIENT, which can change client-side caching and which a Sentinel lacks.
	ConfiguresClient
	// KeepsOptIn marks commands that do not use up CLIENT CACHING.
	KeepsOptIn
	// Monitors marks MONITOR, which is not shown to monitors itself.
	Monitors

	// WhileSubscribed marks commands that a RESP2 connection with subscriptions may send. Such a client cannot
	// distinguish other replies from messages.
	WhileSubscribed
	// WhileStopping marks commands that a node executes on a new connection while it shuts down. Clients need
	// them to find another node.
	WhileStopping
	// ForSentinels marks commands that StackExchange.Redis may send to a Sentinel. On its connections to a master,
	// it starts with CLIENT and CONFIG.
	ForSentinels
	// NeedsConnection marks commands that an HTTP request cannot run. They use the state of a connection, or inspect
	// or configure the node, which a web page must not do.
	NeedsConnection

	// subscribes is for SUBSCRIBE, UNSUBSCRIBE and their variants.
	subscribes = WhileSubscribed | WhileStopping | ForSentinels | NeedsConnection
)

// Has reports whether the command has any of the given traits.
func (c *Command) Has(traits Traits) bool { return c.Traits.Has(traits) }

// Has reports whether t includes any of the given traits.
func (t Traits) Has(traits Traits) bool { return t&traits != 0 }

// Effects returns the traits of one call of the command, including those that follow from Blind and Undo.
func (c *Command) Effects(args [][]byte) Traits {
	effects := c.Traits
	if c.Blind != nil && c.Blind(args) {
		effects |= Overwrites
	}
	if c.Undo != nil {
		effects |= Takes
	}
	return effects
}

// ofType sets the Type of commands.
func ofType(kind collection.Type, commands []Command) []Command {
	for i := range commands {
		commands[i].Type = kind
	}
	return commands
}

// HasDiscarded reports whether a step with these traits, which has just been applied to entry, has deleted or
// replaced the value as a whole. Removing the last member does not count.
func (t Traits) HasDiscarded(entry *Entry) bool {
	if !entry.Changed {
		return entry.DeletedMissing
	}
	return t.Has(Replaces) || entry.Type == collection.String && (t.Has(Clears) || !t.Has(Decodes))
}

// UndoPop returns the command, without its key, that puts the elements in the reply of a pop back where they
// were. It returns nil for a command without Undo.
func (c *Command) UndoPop(args [][]byte, reply resp.Reply) (undo [][]byte) {
	if c.Undo == nil {
		return nil
	}
	for _, word := range c.Undo(args) {
		undo = append(undo, []byte(word))
	}
	texts := appendTexts(nil, reply)
	if c.Transact != nil { // the reply starts with the key
		texts = texts[1:]
	}
	slices.Reverse(texts) // this also puts each score before its member
	return append(undo, texts...)
}

func appendTexts(texts [][]byte, reply resp.Reply) [][]byte {
	if reply.Kind == resp.Bulk || reply.Kind == resp.Double {
		return append(texts, reply.Text)
	}
	for _, item := range reply.Items {
		texts = appendTexts(texts, item)
	}
	return texts
}

// undoWith returns the Undo function of a pop that is always undone by the same command.
func undoWith(words ...string) func([][]byte) []string {
	return func([][]byte) []string { return words }
}

// undoMultiPop is the Undo function of LMPOP and BLMPOP, which end with LEFT|RIGHT [COUNT count].
func undoMultiPop(args [][]byte) []string {
	from, ok := parseSide(args[len(args)-1], "left", "right")
	if !ok {
		from, _ = parseSide(args[len(args)-3], "left", "right")
	}
	if from == right {
		return []string{"rpush"}
	}
	return []string{"lpush"}
}

// selectsOther is the ChangesContext function of SELECT.
func selectsOther(args [][]byte, selected int) bool {
	number, ok := parseInteger(args[len(args)-1])
	return len(args) != 2 || !ok || number != int64(selected)
}

// hasAuthOption is the ChangesContext function of HELLO.
func hasAuthOption(args [][]byte, _ int) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool { return isOption(arg, "auth") })
}

// inAnyForm is the ChangesContext function of a command whose arguments do not matter.
func inAnyForm([][]byte, int) bool { return true }

// setsPassword is the HasSecret function of the commands that configure passwords in Redis. snakes rejects that,
// but the argument is likely to be a valid token.
func setsPassword(args [][]byte) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool {
		return optionIndex(arg, "requirepass", "masterauth", "primaryauth", "auth-pass", "sentinel-pass") >= 0
	})
}
