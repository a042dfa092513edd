/**
 * Writes results to stdout and progress to stderr, with colours only on a terminal. It is not an error if the reader
 * ends early, as in `skein watch | head`.
 */
import { text } from '../platform/base/index.ts'
import { EXIT } from './exit.ts'
import { printable } from './printable.ts'

export type Output = {
  readonly json: boolean
  readonly colour: boolean
  /** Whether stdout is a terminal. */
  readonly terminal: boolean
  /** The width of the terminal. If it is undefined, lines may have any length. */
  readonly columns: number | undefined
  /** A random tag on our own colour escape sequences, so that `guarded` can tell them from those in untrusted text. */
  readonly mark?: string
  /** Writes one line to stdout. */
  print(line: string): void
  /** Writes bytes to stdout unchanged, without a newline. */
  raw(bytes: Uint8Array): void
  /** Writes a value to stdout as one line of JSON. */
  object(value: unknown): void
  progress(line: string): void
}

export function createOutput(json: boolean): Output {
  const { stdout, stderr, env } = process
  // `isTTY` is undefined if stdout is not a terminal, although its type says boolean.
  const terminal = (stdout.isTTY as boolean | undefined) ?? false
  return {
    json,
    terminal,
    colour: terminal && !json && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb',
    columns: terminal && stdout.columns > 0 ? stdout.columns : undefined,
    print: (line) => stdout.write(`${line}\n`),
    raw: (bytes) => stdout.write(bytes),
    object: (value) => stdout.write(`${toJson(value)}\n`),
    progress: (line) => stderr.write(`${line}\n`),
  }
}

/** Wraps an `Output` for printing untrusted text: escapes all terminal control sequences except our own colours. */
export function guarded(output: Output): Output {
  // The tag on our own colour sequences is random, so that untrusted text cannot forge it.
  const mark = String(Math.random())
  const safe = (text: string): string => text.split(`${ESCAPE}${mark}`).map(printable).join(ESCAPE)
  return {
    ...output,
    mark,
    print: (line) => output.print(safe(line)),
    progress: (line) => output.progress(safe(line)),
  }
}

/** Serialises to JSON, with 64-bit ids in hex (as in etcdctl) and byte arrays as text. */
export function toJson(value: unknown): string {
  return printable(
    JSON.stringify(value, (_, field: unknown) => {
      if (typeof field === 'bigint') return field.toString(16)
      return field instanceof Uint8Array ? text(field) : field
    }),
  )
}

/** If the reader of a pipe has ended, further output is dropped, and the command ends with its usual exit code. */
export function ignoreClosedPipes(): void {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE' || error.code === 'EIO') return
      // Any other write error, such as a full disk, fails the command, because its output is incomplete.
      if (stream === process.stdout) process.stderr.write(`skein: the output could not be written: ${error.message}\n`)
      process.exit(EXIT.refused)
    })
  }
}

/** Calls `then` when stdout's reader goes away, so that a long-running command can exit. */
export function onStdoutClosed(callback: () => void): void {
  process.stdout.once('error', callback)
}

/** Resolves when all output is written, or can no longer be written. */
export async function flushed(): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) {
    await new Promise<void>((resolve) => {
      stream.write('', () => resolve())
    })
  }
}

const ESCAPE = '\u001B'
const CODES = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33, cyan: 36 } as const
export type Style = keyof typeof CODES

export function paint(output: Output, style: Style, text: string): string {
  if (!output.colour || text === '') return text
  const begin = `${ESCAPE}${output.mark ?? ''}[`
  return `${begin}${CODES[style]}m${text}${begin}0m`
}
