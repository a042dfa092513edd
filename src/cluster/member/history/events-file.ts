/**
 * Persists the event history across restarts, in at most `MAX_BYTES`.
 *
 * The file is fsynced only on request, as peers replicate the events: a process kill loses nothing, a power failure a
 * few seconds. Lines with a bad checksum are skipped. After an error the server continues, and rewrites the file later.
 */
import { type Result, strictText, utf8 } from '../../../platform/base/index.ts'
import { decodeHistoryEvent, encodeHistoryEvent, type HistoryEvent } from '../../../protocol/wire/index.ts'
import type { DiskFile, World } from '../../../platform/world/index.ts'
import type { OnSaved } from './rows-file.ts'

const FILE = 'past.events'
const MAX_BYTES = 256 * 1024
/** When the history file is full, it is rewritten with the newest events, up to this size. */
const KEPT_BYTES = MAX_BYTES / 2
/** The first line holds the liveness heartbeat and is overwritten in place, so its size is fixed. */
const FIRST_LINE_BYTES = 128
/** The backoff after write errors. It starts short, because no heartbeat is saved meanwhile. */
const FIRST_RETRY_MS = 250
const LONGEST_RETRY_MS = 60_000
const CHECKSUM_CHARS = 8

/** The last liveness heartbeat of an incarnation. */
export type LastHeartbeat = { readonly atMs: number; readonly hasStopped: boolean }
export type StoredEvents = {
  readonly events: readonly HistoryEvent[]
  /** True if some lines of the history file were unreadable. */
  readonly isDamaged: boolean
  readonly lastHeartbeat: LastHeartbeat | undefined
}

export interface EventsFile {
  add(events: readonly HistoryEvent[]): void
  /** With `isDurable`, the file is then fsynced. */
  writeHeartbeat(heartbeat: LastHeartbeat, isDurable?: boolean): void
  /** Calls back once pending writes have completed or failed. */
  close(done: () => void): void
}

type EventsFileContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics'>
  readonly directory: string
  readonly onSaved?: OnSaved | undefined
  /** All known events, for rewriting the file. */
  readonly all: () => readonly HistoryEvent[]
}

export function openEventsFile(context: EventsFileContext, done: (stored: StoredEvents) => void): EventsFile {
  const { world, directory, all } = context
  const { clock, disk, diagnostics } = world
  const path = `${directory}/${FILE}`
  let file: DiskFile | undefined
  let sizeBytes = 0
  let unsaved: HistoryEvent[] = []
  let pendingHeartbeat: LastHeartbeat | undefined
  /** The heartbeat currently in the file's first line. */
  let writtenHeartbeat: LastHeartbeat | undefined
  let needsRewrite = false
  let needsSync = false
  let isDirectorySynced = false
  let isBusy = true
  let isClosing = false
  let failures = 0
  let retryAtMs = 0
  let onClosed: (() => void) | undefined

  const withChecksum = (text: string): string =>
    `${world.checksum(utf8(text)).toString(16).padStart(CHECKSUM_CHARS, '0')} ${text}`
  const lineOf = (event: HistoryEvent): Uint8Array => utf8(`${withChecksum(encodeHistoryEvent(event))}\n`)
  const firstLine = (): Uint8Array =>
    utf8(
      `${(writtenHeartbeat === undefined ? '' : withChecksum(JSON.stringify(writtenHeartbeat))).padEnd(FIRST_LINE_BYTES - 1)}\n`,
    )
  const verifyLine = (line: string): string | undefined => {
    const text = line.slice(CHECKSUM_CHARS + 1).trimEnd()
    return line.length > CHECKSUM_CHARS && withChecksum(text) === line.trimEnd() ? text : undefined
  }

  const onFailure = (message: string): void => {
    // After a write error the retry rewrites the whole history file, so unsaved events need not stay queued.
    needsRewrite = true
    unsaved = []
    if (clock.monotonicMs() > retryAtMs + LONGEST_RETRY_MS) failures = 0
    retryAtMs = clock.monotonicMs() + Math.min(FIRST_RETRY_MS * 2 ** failures, LONGEST_RETRY_MS)
    if (failures === 0) diagnostics.log('warn', 'past-not-saved', { message })
    failures++
  }

  const open = (): void => {
    isBusy = true
    disk.open(path, { create: true }, (opened) => {
      isBusy = false
      context.onSaved?.(path, opened)
      if (opened.ok) file = opened.value
      else onFailure(opened.error.message)
      writeNext()
    })
  }

  const write = (offset: number, parts: readonly Uint8Array[], then: () => void): void => {
    isBusy = true
    file?.write(offset, parts, (written) => {
      isBusy = false
      context.onSaved?.(path, written)
      if (written.ok) then()
      else onFailure(written.error.message)
      writeNext()
    })
  }

  const sync = (): void => {
    isBusy = true
    const onSynced = (synced: Result<void>): void => {
      isBusy = false
      if (synced.ok) isDirectorySynced = true
      else onFailure(synced.error.message)
      writeNext()
    }
    // The file's directory entry may not be durable either.
    file?.datasync((synced) => {
      if (synced.ok && !isDirectorySynced) disk.syncDirectory(directory, onSynced)
      else onSynced(synced)
    })
  }

  const writeAll = (): void => {
    const lines: Uint8Array[] = []
    let bytes = 0
    for (const event of all().toReversed()) {
      const line = lineOf(event)
      if (bytes + line.length > KEPT_BYTES) break
      bytes += line.length
      lines.unshift(line)
    }
    unsaved = []
    // Clear the flag before writing, so that events arriving during the rewrite are queued and appended afterwards.
    needsRewrite = false
    // Always write the heartbeat line, even if blank, or the first event would be parsed as the heartbeat.
    write(0, [firstLine(), ...lines], () => {
      sizeBytes = FIRST_LINE_BYTES + bytes
      isBusy = true
      // A crash before this truncation leaves old event lines after the rewritten ones, which is harmless.
      file?.truncate(sizeBytes, () => {
        isBusy = false
        writeNext()
      })
    })
  }

  const writeNext = (): void => {
    if (isBusy) return
    const isDue = clock.monotonicMs() >= retryAtMs
    if (isDue && file === undefined && !isClosing) return open()
    const mayWrite = isDue && file !== undefined
    if (mayWrite && needsRewrite) return writeAll()
    if (mayWrite && unsaved.length > 0) {
      const lines = unsaved.map(lineOf)
      const bytes = lines.reduce((sum, line) => sum + line.length, 0)
      if (sizeBytes + bytes > MAX_BYTES) return writeAll()
      unsaved = []
      return write(sizeBytes, lines, () => void (sizeBytes += bytes))
    }
    if (mayWrite && pendingHeartbeat !== undefined) {
      writtenHeartbeat = pendingHeartbeat
      pendingHeartbeat = undefined
      return write(0, [firstLine()], () => (needsSync ? sync() : undefined))
    }
    if (onClosed === undefined) return
    const callback = onClosed
    onClosed = undefined
    if (file === undefined) callback()
    else file.close(callback)
  }

  disk.readWhole(path, 2 * MAX_BYTES, (read) => {
    const lines = read.ok ? linesIn(read.value) : []
    const texts = lines.map(verifyLine)
    const events = texts.slice(1).flatMap((text) => (text === undefined ? [] : (decodeHistoryEvent(text) ?? [])))
    sizeBytes = read.ok ? read.value.length : 0
    needsRewrite = sizeBytes < FIRST_LINE_BYTES || texts.includes(undefined)
    const isDamaged = texts.slice(1).includes(undefined)
    writtenHeartbeat = texts[0] === undefined ? undefined : parseHeartbeat(texts[0])
    done({ events, isDamaged, lastHeartbeat: writtenHeartbeat })
    open()
  })

  return {
    add(events) {
      // A pending rewrite includes all known events, so they need not be queued.
      if (!needsRewrite) unsaved.push(...events)
      writeNext()
    },
    writeHeartbeat(heartbeat, isDurable = false) {
      needsSync = isDurable
      pendingHeartbeat = heartbeat
      writeNext()
    },
    close(then) {
      isClosing = true
      onClosed = then
      writeNext()
    },
  }
}

function linesIn(bytes: Uint8Array): readonly string[] {
  const lines: string[] = []
  for (let from = 0; from < bytes.length;) {
    const newline = bytes.indexOf(10, from)
    const end = newline < 0 ? bytes.length : newline
    lines.push(strictText(bytes.subarray(from, end)) ?? '')
    from = end + 1
  }
  return lines
}

function parseHeartbeat(text: string): LastHeartbeat | undefined {
  // Ignore a heartbeat line in any other format: a newer version may have written it.
  const match = /^\{"atMs":(\d{1,15}),"hasStopped":(true|false)\}$/.exec(text)
  return match === null ? undefined : { atMs: Number(match[1]), hasStopped: match[2] === 'true' }
}
