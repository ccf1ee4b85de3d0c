package command

// blockingCommands holds the blocking pops.
var blockingCommands []Command
