/**
 * Writes diagnostics as JSON lines: `{"time","level","event",...fields}`. Logging never blocks and uses limited memory.
 * If the stream is read too slowly, lines are dropped, and a later line says how many.
 */
import type { Writable } from 'node:stream'
import type { Diagnostics, LogFields, LogLevel } from '../index.ts'
import { openLogFile } from './log-file.ts'
import { time } from './time.ts'

const RANK: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 }
/** Log lines are dropped while more than this many bytes are queued in the output stream. */
const MAX_QUEUED_BYTES = 1024 * 1024

export const silentDiagnostics: Diagnostics = { log: () => {}, enabled: () => false }

function line(level: LogLevel, event: string, fields: LogFields | undefined): string {
  const record = { time: new Date(time().Date.now()).toISOString(), level, event, ...fields }
  return `${JSON.stringify(record, (_key, value: unknown) => (typeof value === 'bigint' ? value.toString() : value))}\n`
}

/**
 * Writes events of at least `level` to `stream`, each with `fields` added. After an error nothing more is written to
 * the stream.
 */
export function streamDiagnostics(stream: Writable, level: LogLevel, fields: LogFields = {}): Diagnostics {
  let dropped = 0
  let broken = false
  stream.on('error', () => {
    broken = true
  })
  const enabled = (eventLevel: LogLevel): boolean => !broken && RANK[eventLevel] >= RANK[level]
  return {
    enabled,
    log(eventLevel, event, more) {
      if (!enabled(eventLevel)) return
      if (stream.writableLength > MAX_QUEUED_BYTES) {
        dropped++
        return
      }
      if (dropped > 0) {
        stream.write(line('warn', 'log-lines-dropped', { ...fields, dropped }))
        dropped = 0
      }
      stream.write(line(eventLevel, event, { ...fields, ...more }))
    },
  }
}

/**
 * When a log file reaches this size, it is renamed to `path.1` and a new one is begun. So a server's log takes at most
 * twice this size.
 */
const MAX_LOG_BYTES = 8 * 1024 * 1024

/** Appends log events to the file `path` (mode 0600), rotating it at `maxBytes`. `close` flushes queued lines. */
export function fileDiagnostics(
  path: string,
  level: LogLevel,
  fields: LogFields = {},
  maxBytes: number = MAX_LOG_BYTES,
): Diagnostics & { close(done: () => void): void } {
  const stream = openLogFile(path, maxBytes)
  return {
    ...streamDiagnostics(stream, level, fields),
    close: (done) => void stream.end(done),
  }
}
