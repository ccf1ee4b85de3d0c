package main

import (
	"bytes"
	"io"
	"log"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"
)

// wantsJSONLog reports whether the command line or the environment selects --log-format json. It
// parses that flag alone, so that the format also applies to errors in the other flags.
func (p program) wantsJSONLog() bool {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetNormalizeFunc(normalizeFlagName)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	format := flags.String("log-format", p.setting("SNAKES_LOG_FORMAT"), "")
	_ = flags.Parse(p.args) // the command reports invalid arguments
	return *format == "json"
}

// messageWriter writes the messages that bypass the logger and its level, such as the banner and
// the error with which a node exits. Each call of Write is one message.
type messageWriter struct {
	out    io.Writer
	isJSON bool        // write each message as a JSON log entry instead of unchanged
	level  hclog.Level // the level of an entry, unless the message starts with "WARNING:" or "NOTE:"
}

// Write implements io.Writer.
func (w messageWriter) Write(text []byte) (int, error) {
	if !w.isJSON {
		return w.out.Write(text)
	}
	message := strings.TrimSpace(strings.TrimPrefix(string(text), "snakes: "))
	level := w.level
	if strings.HasPrefix(message, "WARNING:") || strings.HasPrefix(message, "NOTE:") {
		level = hclog.Warn
	}
	var entry bytes.Buffer // a logger would not return the write error
	hclog.New(&hclog.LoggerOptions{Output: &entry, JSONFormat: true}).Log(level, message)
	if _, err := w.out.Write(entry.Bytes()); err != nil {
		return 0, err
	}
	return len(text), nil
}

// captureLibraryLogs sends the output of the default loggers of log and log/slog to logger. Libraries
// such as net/http use them, and would otherwise write plain text directly to standard error.
func captureLibraryLogs(logger hclog.Logger) {
	log.SetFlags(0) // logger adds the time
	log.SetOutput(logger.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true}))
}
