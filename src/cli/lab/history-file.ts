/** Streams a file of recorded client operations (a Jepsen-style history) in chunks. */
import { closeSync, openSync, readSync, statSync } from 'node:fs'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'
import { BEGINNING_BYTES, textOf } from './history-text.ts'

const PIECE_BYTES = 1024 * 1024

/**
 * Yields the file's text in chunks. Throws `not-found`, `permission-denied`, `invalid-request` or `request-too-large`.
 */
export function* readPieces(file: string): Generator<string, void> {
  const fd = open(file)
  try {
    yield* textOf(file, bytesOf(file, fd))
  } finally {
    closeSync(fd)
  }
}

/** All chunks share one buffer, so each is valid only until the next read. */
function* bytesOf(file: string, fd: number): Generator<Uint8Array, void> {
  const bytes = new Uint8Array(PIECE_BYTES)
  for (;;) {
    let length = 0
    // A pipe may first return fewer bytes than are needed to recognise the format.
    while (length < BEGINNING_BYTES) {
      const bytesRead = read(file, fd, bytes.subarray(length))
      if (bytesRead === 0) break
      length += bytesRead
    }
    if (length === 0) return
    yield bytes.subarray(0, length)
  }
}

/** The most characters buffered to reread a history that comes from a pipe, which can be read only once. */
const MAX_BUFFERED_CHARS = 512 * 1024 * 1024

/** Returns a function that yields the file's whole text on each call, even for a pipe. Throws as `readPieces` does. */
export function rereadable(file: string): () => Iterable<string> {
  if (statSync(file, { throwIfNoEntry: false })?.isFile() !== false) return () => readPieces(file)
  const pieces: string[] = []
  let length = 0
  for (const piece of readPieces(file)) {
    length += piece.length
    if (length > MAX_BUFFERED_CHARS)
      refuse(
        'request-too-large',
        `${file} is a stream of more than ${MAX_BUFFERED_CHARS} characters`,
        'Write it to a file first.',
      )
    pieces.push(piece)
  }
  return () => pieces
}

function open(file: string): number {
  try {
    return openSync(file, 'r')
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') throw new SkeinError(failure('not-found', `there is no file ${file}`))
    throw new SkeinError(failure('permission-denied', `${file} cannot be read: ${message}`))
  }
}

function read(file: string, fd: number, bytes: Uint8Array): number {
  try {
    return readSync(fd, bytes)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'EISDIR')
      refuse(
        'invalid-request',
        `${file} cannot be read: it is a directory`,
        'Name the file in it that has the history.',
      )
    throw new SkeinError(failure('permission-denied', `${file} cannot be read: ${message}`))
  }
}
