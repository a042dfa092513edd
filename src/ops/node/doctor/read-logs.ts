/** Reads the logs that `skein server` writes: the lines of the last day, without those that cannot be parsed. */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'

export type LogLine = {
  readonly timeMs: number
  readonly level: string
  readonly event: string
  readonly fields: Readonly<Record<string, unknown>>
}

export type ServerLog = { readonly server: string; readonly path: string; readonly lines: readonly LogLine[] }

const NAME = 'server.log'
/** Maximum bytes read from the end of each log file. Servers keep no more than this either. */
const MAX_BYTES = 8 * 1024 * 1024
/** Log lines that are more than this much older than the log's newest line are ignored. */
const SPAN_MS = 24 * 60 * 60 * 1000

/** Reads the log in the directory of a server, or the logs of all servers in the directory of a cluster. */
export function readLogs(directory: string): readonly ServerLog[] {
  const ownLog = join(directory, NAME)
  const paths = existsSync(ownLog)
    ? [ownLog]
    : readdirSync(directory, { withFileTypes: true })
        .filter((entry) => entry.isDirectory() && existsSync(join(directory, entry.name, NAME)))
        .map((entry) => join(directory, entry.name, NAME))
        .sort()
  return paths.map((path) => {
    const text = (existsSync(`${path}.1`) ? readEnd(`${path}.1`) : '') + readEnd(path)
    return readLog(path, text)
  })
}

export function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
}

function readEnd(path: string): string {
  const fd = openSync(path, 'r')
  try {
    const { size } = fstatSync(fd)
    const bytes = Buffer.alloc(Math.min(size, MAX_BYTES))
    const length = readSync(fd, bytes, 0, bytes.length, size - bytes.length)
    return bytes.toString('utf8', 0, length)
  } finally {
    closeSync(fd)
  }
}

export function readLog(path: string, text: string): ServerLog {
  const lines: LogLine[] = []
  let server = ''
  for (const line of text.split('\n')) {
    const read = readLine(line)
    if (read === undefined) continue
    lines.push(read)
    if (typeof read.fields['server'] === 'string') ({ server } = read.fields as { server: string })
  }
  const newest = lines.at(-1)?.timeMs ?? 0
  return { server: server || path, path, lines: lines.filter(({ timeMs }) => timeMs > newest - SPAN_MS) }
}

function readLine(line: string): LogLine | undefined {
  if (!line.startsWith('{')) return undefined
  try {
    const { time, level, event, ...fields } = JSON.parse(line) as Record<string, unknown>
    const timeMs = typeof time === 'string' ? Date.parse(time) : Number.NaN
    if (Number.isNaN(timeMs) || typeof level !== 'string' || typeof event !== 'string') return undefined
    return { timeMs, level, event, fields }
  } catch {
    // Skip a truncated log line: the last one if the server was killed, or the first if only the file's tail was read.
    return undefined
  }
}
